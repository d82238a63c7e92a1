package auth

import (
	"net/http"
	"net/url"
)

// OfOtherPage reports whether a request comes from a web page of another server than the one that gets
// it. Such a page must not act as the user, whose cookies and certificates browsers send with it.
func OfOtherPage(r *http.Request) bool {
	if site := r.Header.Get("Sec-Fetch-Site"); site != "" {
		return site != "same-origin" && site != "none"
	}
	// Browsers do not send it to plain HTTP on other machines. There, changes have an origin.
	if origin := r.Header.Get("Origin"); origin != "" {
		page, err := url.Parse(origin)
		return err != nil || page.Host != r.Host
	}
	return false
}

// ofOwnPage reports whether a request can come from a page of the server that gets it.
func ofOwnPage(r *http.Request) bool {
	said := r.Header.Get("Sec-Fetch-Site") != "" || r.Header.Get("Origin") != ""
	return !OfOtherPage(r) && (said || r.Method == http.MethodGet || r.Method == http.MethodHead)
}
