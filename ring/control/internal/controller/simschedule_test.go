package controller

import (
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// faultSchedule is written in the language of faultSim.
type faultSchedule struct{ name, schedule string }

var faultSchedules = []faultSchedule{
	{"links fail in turn", "abc; idle; cut c b; run 3s; cut c a; run 35s; serves 1s; intact"},
	{"leader with bad links", "abcde; cut a de; serves 10s; stable; intact"},
	{"certificates reload in turn", "abc policy=allkeys-lru; distrust c b; run 2s; distrust c a; run 40s; heal; serves 5s; intact"},
	{"restart without appendonly", "abc journals; crash abc; unflag; start abc; run 5s; crash abc; start abc; serves 5s; intact"},
	{"stop in turn", "abcde journals full=60; idle; shutdown a; shutdown b; shutdown c; shutdown d; shutdown e; dispensable; wipe e; start abcde; serves 10s; intact"},
	{"stop of most nodes", "abcde journals full=80; idle; shutdown ace; shutdown bd; dispensable"},
	{"stop at once", "abc journals sparse; idle; leave c; run 125ms; shutdown ab; run 5s; dispensable; wipe a; start abc; serves 10s; intact"},
	{"full cache misses a node", "abc full=98 policy=allkeys-lru; crash c; run 15s; start c; converges; intact"},
	{"node returns to a restarted leader", "abc; crash c; run 8s; crash a; start a; run 3s; start c; converges; intact"},
	{"nodes join zone by zone", "123456789 zones=xxxyyyzzz; converges; crash 123; serves 5s; intact"},
	{"machine reboots", "abcde machines=AABBC; crash ab; serves 5s; move ab D; start ab; converges; intact"},
	{"node moves to another machine", "abcde machines=AABCD; shutdown c; move c C; start c; converges; crash cd; serves 5s; intact"},
	{"upgrade reveals machines", "abcde machines=AAABC old=e; shutdown e; upgrade e; converges; crash abc; serves 5s; intact"},
	{"zone loss", "abcde zones=xxyyz full=70; crash ab; stable; intact"},
	{"replica exits before a trim", "abcd; idle; syncs 2s; drain d; run 1500ms; shutdown c; run 1s; intact"},
	{"slow replica", "abc; delay c ab 150ms; serves 10s; stable; intact"},
	{"drain ends the traffic", "abc; cut b c; serves 10s; idle; stable; degraded 1; intact"},
	{"leader changes during a drain", "abcde; syncs 7s; cut d e; run 5s; lead d; serves 8s; stable; degraded 1; intact"},
	{"rolling restart of a full cache", "abc full=98 policy=allkeys-lru; shutdown c; start c; converges; shutdown b; start b; converges; intact"},
	{"successor falls silent", "abcde; idle; syncs 10s; stop e; run 1500ms; stop cd; cont e; run 5s; crash d; kept"},
	{"firewall rejects connections", "abcde; refuse abc de; refuse de abc; run 40s; heal; serves 5s; intact"},
	{"firewall lets nobody in", "abc; refuse ab c; serves 10s; intact"},
	{"node returns beside a slow one", "abcde full=95; delay d abce 150ms; run 8s; crash e; run 5s; start e; run 2s"},
	{"upgrade during a cut", "abcd old=d; cut b c; run 5s; shutdown d; upgrade d; serves 10s; stable; intact"},
	{"crash after a replacement", "abc; join d a; run 3s; shutdown a; retire a; crash b; serves 5s"},
	{"full cache, new node first", "abc full=98 policy=allkeys-lru; join d a; run 3s; shutdown a; retire a; run 10s; replicated; converges; intact"},
	{"replacement in a cluster of four", "abcd; join e a; run 1s; shutdown a; retire a; converges; intact"},
	{"added node restarts", "abc replicas=0; idle; join d a; run 3s; rebalance; run 20s; shutdown d; start d; converges; intact"},
	{"late replacement", "abc; crash a; retire a; run 8s; join d a; converges; intact"},
	{"node returns during a repair", "abc; idle; shutdown a; run 6s; start a; run 2s; syncs 5s; shutdown b; run 4s; start b; run 3s; shutdown c; start c; converges; intact"},
	{"restart after a manual failover", "abc; failover b; run 2s; rebalance; run 5s; shutdown c; run 8s; start c; converges; intact"},
	{"restart while a node is demoted", "abc; failover b; run 2s; shutdown c; run 8s; start c; converges; intact"},
	{"stop while a disk hangs", "abc; idle; hang b; run 3s; shutdown c; crash b; serves 5s"},
	{"crash while a disk hangs", "abcd; hang b; run 4s; crash c; serves 5s; intact"},
	{"new leader keeps a successor", "abc replicas=0; idle; distrust c a; run 5625ms; cut a bc; cut b c; leave a; run 8s; mend; converges"},
	{"slow disks", "abc; fsync 250ms; crash a; serves 10s; start a; converges; intact"},
	{"two nodes leave a nearly full cluster", "abc full=90; idle; shutdown bc; run 2s"},
	{"pause of the leader", "abc repair=auto; stop a; run 12s; unmoved; cont a; converges; unmoved; intact"},
	{"drain while a node is awaited", "abcde repair=1h; crash e; run 5s; drain c; run 15s; crash c; serves 5s; intact"},
	{"restart with less memory", "abc full=80; shutdown c; shrink c; start c; converges; intact"},
}

// soakSchedules are variants of faultSchedules.
var soakSchedules = []faultSchedule{
	{"leaving primary supersedes no copy", "abcd full=50 repair=auto policy=allkeys-lru journals; fsync 250ms; run 9.75s; leave b; run 4s; distrust c ad; run 3.875s; delay c da 250ms; run 1.5s; leave a; run 750ms; shutdown c"},
	{"leaving primary has a failed journal", "abcd full=50 journals; syncs 4s; run 3.25s; leave b; run 6.5s; shutdown b; run 125ms; start b; run 625ms; distrust c bd; run 35s; leave b; run 125ms; stop c; run 1s; leave a; run 500ms; hang a; run 375ms; hang c; run 4.875s; heal; run 375ms; mend; converges; intact"},
	{"chain of partial rebalances", "abcd full=80 policy=allkeys-lru; refuse b d; run 3.875s; syncs 5s; delay d bc 150ms; crash c; run 375ms; start c; stable"},
	{"partial rebalances copy little", "abcde full=80 repair=auto journals; idle; drop c ea; run 625ms; lead a; cut eabd c; crash a; run 1s; start a; stable; heal; converges"},
	{"target of a rebalance fills up", "abcde full=80 replicas=0; delay d eab 110ms; run 8.5s; rebalance; run 875ms; cut eabc d; run 375ms; join 0 b; run 1.5s; leave b; retire b; run 750ms; drop 0c a; run 4.625s; mend; converges"},
	{"leader has not heard from a primary", "abcde full=95; cut ab c; run 375ms; lead e; crash e; run 250ms; start e; stable"},
	{"rebalance right after a restart", "abcde full=95; shutdown b; run 500ms; start b; run 375ms; rebalance; run 3s; converges; intact"},
	{"demoted node on a shared machine", "abcde sparse machines=AABCB replicas=2; crash d; run 625ms; start d; run 4875ms; failover e; run 625ms; join 0 d; run 5s; leave d; retire d; run 125ms; mend; converges"},
	{"links fail in turn under writes", "abc; cut c b; run 3s; cut c a; run 35s; heal; converges; intact"},
	{"copies move apart in free memory", "abcde machines=AABBC old=e full=80; shutdown e; upgrade e; converges; apart; intact"},
	{"copies move apart in a full cache", "abcde machines=AABBC old=e full=98 policy=allkeys-lru; shutdown e; upgrade e; converges; apart"},
	{"small machine has the memory", "abc machines=AAB old=c full=50; shutdown c; upgrade c; converges; apart; intact"},
	{"small machine lacks the memory", "abc machines=AAB old=c full=80; shutdown c; upgrade c; converges; intact"},
	{"small machine of a full cache", "abc machines=AAB old=c full=98 policy=allkeys-lru; shutdown c; upgrade c; converges; intact"},
	{"small machine returns late", "abc machines=AAB; crash c; run 20s; start c; converges; intact"},
	{"one-way cut", "abcd; refuse b c; serves 10s; stable; intact"},
	{"stop of three in turn", "abc journals; idle; shutdown c; shutdown b; shutdown a; dispensable; wipe a; start abc; serves 10s; intact"},
	{"node returns after a crash", "abc; crash c; run 8s; start c; converges; intact"},
	{"lasting cut", "abc; cut b c; serves 10s; stable; heal; converges; intact"},
}

func TestFaultSchedules(t *testing.T) {
	testenv.CheckOnly(t, "it computes for seconds")
	skipSimUnderRace(t)
	t.Parallel()
	schedules := faultSchedules
	if testenv.Soak() {
		schedules = slices.Concat(schedules, soakSchedules)
	}
	for _, c := range schedules {
		t.Run(c.name, func(t *testing.T) { runFaults(t, c.schedule) })
	}
}
