package dev

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/hpcclab/oaas-go/odgm/activity"
)

// TestActivityFromTheMiddle reads what happens on a platform that has forgotten the beginning.
func TestActivityFromTheMiddle(t *testing.T) {
	stopping, stop := context.WithCancel(t.Context())
	p := &platform{activity: &activity.Log{}, stopping: stopping}
	for range activity.Kept + 10 {
		p.activity.Add(activity.Activity{Kind: activity.KindCall})
	}
	stop() // so that nobody follows for long
	for _, query := range []string{"", "?follow=true"} {
		answer := httptest.NewRecorder()
		p.getActivity(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, activity.Path+query, nil))
		count := 0
		for lines := json.NewDecoder(answer.Body); lines.More(); count++ {
			var a activity.Activity
			if err := lines.Decode(&a); err != nil {
				t.Fatal(err)
			}
			if a.Missed > 0 {
				t.Errorf("%q: the reader has missed %d activities before activity %d", query, a.Missed, a.Seq)
			}
		}
		if count != activity.Kept {
			t.Errorf("%q: %d activities", query, count)
		}
	}
}
