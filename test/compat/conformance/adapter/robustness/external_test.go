// Combines etcd's traffic, model and checkers with faults that need no failpoints in the server.

package robustness

import (
	"context"
	"fmt"
	"math/rand"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"
	"golang.org/x/sync/errgroup"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/tests/v3/framework/e2e"
	"go.etcd.io/etcd/tests/v3/robustness/failpoint"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/scenarios"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
)

var faults = []struct {
	failpoint.Failpoint
	needsProxy        bool
	suitsSingleMember bool
}{
	{Failpoint: failpoint.KillFailpoint},
	{Failpoint: failpoint.BlackholePeerNetwork, needsProxy: true},
	{Failpoint: failpoint.DelayPeerNetwork, needsProxy: true},
	{Failpoint: failpoint.DropPeerNetwork, needsProxy: true},
	{Failpoint: failpoint.MemberReplace},
	{Failpoint: leaderFault{"KillLeader", killLeader}},
	{Failpoint: leaderFault{"KillAll", killAll}, suitsSingleMember: true},
	{Failpoint: leaderFault{"KillInDefrag", killInDefrag}, suitsSingleMember: true},
	{Failpoint: leaderFault{"PauseLeader", pauseLeader}},
	{Failpoint: leaderFault{"RestartLeader", restartLeader}},
}

// TestFaults has a subtest for each scenario.
func TestFaults(t *testing.T) {
	testRunner.BeforeTest(t)
	WaitBeforeFailpoint = 2 * time.Second

	for _, s := range scenariosWithFaults(t) {
		t.Run(s.Name, func(t *testing.T) {
			s.Cluster.Logger = zaptest.NewLogger(t)
			c, err := e2e.InitEtcdProcessCluster(t, &s.Cluster)
			require.NoError(t, err)
			defer forcestopCluster(c)

			require.NoError(t, c.Start(t.Context()))
			testRobustness(t.Context(), t, s.Cluster.Logger, s, c)
		})
	}
}

// TestListFaults prints the names of the subtests of TestFaults, which -test.list omits.
func TestListFaults(t *testing.T) {
	for _, s := range scenariosWithFaults(t) {
		fmt.Println("TestFaults/" + s.Name)
	}
}

// scenariosWithFaults combines each of etcd's exploratory scenarios with each fault.
func scenariosWithFaults(t *testing.T) []scenarios.TestScenario {
	e2e.BinPath.Etcd = os.Getenv("ETCD_PROGRAM")

	var all []scenarios.TestScenario
	for _, fault := range faults {
		for _, s := range scenarios.Exploratory(t) {
			if s.Cluster.ClusterSize == 1 && !fault.suitsSingleMember {
				continue
			}
			s.Name = fault.Name() + "-" + strings.ReplaceAll(s.Name, "/", "-")
			s.Failpoint = fault.Failpoint
			s.Cluster.GoFailEnabled = false
			s.Cluster.PeerProxy = fault.needsProxy

			// A member that was down for a moment then needs a snapshot.
			s.Cluster.ServerConfig.SnapshotCount = 50
			s.Cluster.ServerConfig.SnapshotCatchUpEntries = 20
			all = append(all, s)
		}
	}
	return all
}

type cluster = *e2e.EtcdProcessCluster

// leaderFault is injected twice, each time into the current leader.
type leaderFault struct {
	name   string
	inject func(ctx context.Context, c cluster, leader e2e.EtcdProcess) error
}

func (f leaderFault) Name() string {
	return f.name
}

func (f leaderFault) Available(e2e.EtcdProcessClusterConfig, e2e.EtcdProcess, traffic.Profile) bool {
	return true
}

func (f leaderFault) Inject(
	ctx context.Context, t *testing.T, _ *zap.Logger, c cluster, _ time.Time, _ identity.Provider,
) ([]report.ClientReport, error) {
	for range 2 {
		leader, err := findLeader(ctx, c)
		if err != nil {
			return nil, err
		}
		if err = f.inject(ctx, c, leader); err != nil {
			return nil, err
		}
		time.Sleep(time.Second)
	}
	return nil, nil
}

func killLeader(ctx context.Context, _ cluster, leader e2e.EtcdProcess) error {
	return killAndStart(ctx, 2*time.Second, leader)
}

func killAll(ctx context.Context, c cluster, _ e2e.EtcdProcess) error {
	return killAndStart(ctx, 0, c.Procs...)
}

func killInDefrag(ctx context.Context, _ cluster, leader e2e.EtcdProcess) error {
	client, err := connect(leader)
	if err != nil {
		return err
	}
	defer client.Close()

	go client.Defragment(ctx, client.Endpoints()[0])
	time.Sleep(time.Duration(rand.Intn(100)) * time.Millisecond)
	return killAndStart(ctx, 0, leader)
}

func pauseLeader(_ context.Context, _ cluster, leader e2e.EtcdProcess) error {
	if err := leader.Pause(); err != nil {
		return err
	}
	time.Sleep(4 * time.Second)
	return leader.Resume()
}

func restartLeader(ctx context.Context, _ cluster, leader e2e.EtcdProcess) error {
	return leader.Restart(ctx)
}

func killAndStart(ctx context.Context, downtime time.Duration, members ...e2e.EtcdProcess) error {
	var group errgroup.Group
	for _, member := range members {
		member.Kill()
		group.Go(func() error {
			member.Wait(ctx)
			time.Sleep(downtime)
			return member.Start(ctx)
		})
	}
	return group.Wait()
}

func connect(member e2e.EtcdProcess) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: member.EndpointsGRPC(), Logger: zap.NewNop()})
}

// findLeader returns the first member during an election.
func findLeader(ctx context.Context, c cluster) (e2e.EtcdProcess, error) {
	for _, member := range c.Procs {
		client, err := connect(member)
		if err != nil {
			return nil, err
		}
		status, err := client.Status(ctx, client.Endpoints()[0])
		client.Close()

		if err == nil && status.Leader == status.Header.MemberId {
			return member, nil
		}
	}
	return c.Procs[0], nil
}
