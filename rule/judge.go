package rule

import (
	"errors"
	"net/http"
	"slices"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/broker/eventing"
	"github.com/hpcclab/oaas-go/odgm/outbox"
)

// away lists the answers, and codes of errors, that say nothing about the event: its target is not
// there, or busy. 0 is no answer. An ingress answers 404 for a Broker that does not exist.
var (
	awayStatus = []int{
		0, http.StatusNotFound, http.StatusTooEarly, http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout,
	}
	awayCode = []fault.Code{fault.NoClass, fault.Busy, fault.Unavailable, fault.FunctionUnavailable, fault.DeadlineExceeded}
)

// judge returns the error of an attempt such that package outbox does what the rule's delivery
// says: give the event up, count the attempt, or wait however long it takes. A dead letter has no
// other place to go, so it waits unless its sink refuses it for good.
func (r *Rule) judge(err error, dead bool) error {
	isAway := false
	if sent, ok := errors.AsType[*eventing.SendError](err); ok {
		if sent.Final() || sent.Status == http.StatusLoopDetected { // which ends no loop if it is repeated
			return outbox.Final(err)
		}
		isAway = slices.Contains(awayStatus, sent.Status)
	} else {
		f := fault.From(err)
		missing := f.Code == fault.NoFunction || f.Code == fault.NoObject
		if !eventing.Retryable(f.HTTPStatus()) || f.Code == fault.LoopDetected || missing && r.Delivery.Retry == nil {
			return outbox.Final(err)
		}
		isAway = slices.Contains(awayCode, f.Code)
	}
	if dead || isAway && r.Delivery.Retry == nil {
		return fault.Wrap(fault.Unavailable, err, "wait")
	}
	return fault.Wrap(fault.Internal, err, "attempt")
}
