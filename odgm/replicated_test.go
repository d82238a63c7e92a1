package odgm

import (
	"cmp"
	"net"
	"reflect"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/odgm/engine/replica"
)

// TestReplicated repeats tests on the storage of a member. The others are about files or classes
// in memory, which members do not have, simulate more time than Raft can follow, or take long.
func TestReplicated(t *testing.T) {
	for _, test := range []func(*testing.T){
		TestAccess, TestCallersAreTold, TestDisabledMethods, TestAccessOfTriggersAndSubscriptions, TestAccessOfObjectTriggers,
		TestNoChainFromOutsideReachesInside, TestTriggersWithLongNames, TestBulkCallsGoOn, TestBulkCallsRefused,
		TestOneSubscriberRefuses, TestDepthFromOutside, TestLoopsOfTriggersEnd, TestBulkCallsOfDevices,
		TestDeviceCallsAfterRestart, TestRevertOfDevice, TestMethodBecomesThatOfDevice, TestTriggersOfClassesElsewhere,
		TestEventsWaitForOtherGrids, TestStatelessSubscriber, TestAnswerIsSentAgain, TestAnswersThatLoopEnd,
		TestSubscriberSeesTheEvent, TestCallsAreCommittedOnce, TestStateOutlivesTheGrid, TestTriggerRunsAnotherFunction,
		TestTriggersOfObjectsFireInAnySpelling, TestWritesWaitForARunningMethodAndReadsDoNot,
		TestEmittedEventsReachSubscriptions, TestHeldEventsFindLaterSubscribers, TestMadeUpCursors, TestDispatch,
		TestUselessDeliveriesGoToTheDeadLetters, TestAsynchronousCallOutlivesTheGrid, TestPartitions, TestDeployChanges,
		TestBadTargets, TestLive, TestIndexIsBuiltWhileWritesGoOn, TestMisfits, TestMethodBreaksType, TestIndexAfterRevert,
		TestIndexesAfterRestore, TestPagesOfLargeObjects, TestSchedulesAfterRestart, TestBadSchedules, TestSubscribe,
		TestPositionsOutliveTheGrid, TestPositionBeforeTheGap, TestNoChangesForATime, TestOutcomes, TestRefusedTimers,
		TestExpiryAfterRestart,
	} {
		name := runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name()
		t.Run(name[strings.LastIndex(name, ".")+1:], test)
	}
}

// members has the member of each data folder, which outlives the grids of its test.
var members sync.Map

// replicated returns a configuration with the storage of a member in the subtests of
// TestReplicated, and else the same one.
func replicated(t testing.TB, cfg Config) Config {
	if !strings.HasPrefix(t.Name(), "TestReplicated/") {
		return cfg
	}
	cfg.Dir = cmp.Or(cfg.Dir, t.TempDir())
	member, found := members.Load(cfg.Dir)
	if !found {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		m, err := replica.Open(replica.Config{
			Dir: cfg.Dir, Name: "m", Peers: []replica.Peer{{Name: "m", Address: listener.Addr().String()}}, Listener: listener,
			Patience: 20 * time.Millisecond, // alone, it never loses the lead
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			members.Delete(cfg.Dir)
			if err := m.Close(); err != nil {
				t.Error(err)
			}
		})
		members.Store(cfg.Dir, m)
		member = m
	}
	term, err := member.(*replica.Member).Lead(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	cfg.Storage, cfg.Confirm = term, term.Confirm
	return cfg
}
