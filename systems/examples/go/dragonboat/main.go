// A key-value server on Dragonboat, with its default log store.
//
// Arguments: NUMBER ADDRESS DATA HOST:PORT,... ENTRIES-BETWEEN-SNAPSHOTS
package main

import (
	"context"
	"io"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"examples/keyvalue"
	"github.com/lni/dragonboat/v3"
	"github.com/lni/dragonboat/v3/config"
	"github.com/lni/dragonboat/v3/raftio"
	"github.com/lni/dragonboat/v3/statemachine"
)

const cluster = 1

type machine struct{ state *keyvalue.State }

func (m machine) Update(data []byte) (statemachine.Result, error) {
	if _, refused := m.state.Apply(keyvalue.Decode(data)).(keyvalue.Refused); refused {
		return statemachine.Result{}, nil
	}
	return statemachine.Result{Value: 1}, nil
}

func (m machine) Lookup(request any) (any, error) {
	return m.state.Apply(request.(keyvalue.Request)), nil
}

func (m machine) SaveSnapshot(to io.Writer, _ statemachine.ISnapshotFileCollection, _ <-chan struct{}) error {
	data, err := m.state.Save()
	if err == nil {
		_, err = to.Write(data)
	}
	return err
}

func (m machine) RecoverFromSnapshot(from io.Reader, _ []statemachine.SnapshotFile, _ <-chan struct{}) error {
	return m.state.Load(from)
}

func (machine) Close() error { return nil }

// counter counts received snapshots, and ignores the other events.
type counter struct{ received atomic.Uint64 }

func (c *counter) SnapshotReceived(raftio.SnapshotInfo)      { c.received.Add(1) }
func (*counter) NodeHostShuttingDown()                       {}
func (*counter) NodeUnloaded(raftio.NodeInfo)                {}
func (*counter) NodeReady(raftio.NodeInfo)                   {}
func (*counter) MembershipChanged(raftio.NodeInfo)           {}
func (*counter) ConnectionEstablished(raftio.ConnectionInfo) {}
func (*counter) ConnectionFailed(raftio.ConnectionInfo)      {}
func (*counter) SendSnapshotStarted(raftio.SnapshotInfo)     {}
func (*counter) SendSnapshotCompleted(raftio.SnapshotInfo)   {}
func (*counter) SendSnapshotAborted(raftio.SnapshotInfo)     {}
func (*counter) SnapshotRecovered(raftio.SnapshotInfo)       {}
func (*counter) SnapshotCreated(raftio.SnapshotInfo)         {}
func (*counter) SnapshotCompacted(raftio.SnapshotInfo)       {}
func (*counter) LogCompacted(raftio.EntryInfo)               {}
func (*counter) LogDBCompacted(raftio.EntryInfo)             {}

func main() {
	keyvalue.PrintVersionIfAsked("github.com/lni/dragonboat/v3")
	id, entries := keyvalue.Must(strconv.ParseUint(os.Args[1], 10, 64)), keyvalue.Must(strconv.ParseUint(os.Args[5], 10, 64))
	members := map[uint64]string{}
	for i, peer := range strings.Split(os.Args[4], ",") {
		members[uint64(i+1)] = peer
	}
	events, logDB := &counter{}, config.GetTinyMemLogDBConfig()
	logDB.Shards = 1
	host := keyvalue.Must(dragonboat.NewNodeHost(config.NodeHostConfig{
		NodeHostDir: os.Args[3], RaftAddress: members[id], RTTMillisecond: 50, SystemEventListener: events,
		Expert: config.ExpertConfig{LogDB: logDB, Engine: config.EngineConfig{ExecShards: 1, CommitShards: 1, ApplyShards: 1, SnapshotShards: 1, CloseShards: 1}},
	}))
	state := keyvalue.New()
	keyvalue.Must(0, host.StartCluster(members, false, func(_, _ uint64) statemachine.IStateMachine { return machine{state} }, config.Config{
		ClusterID: cluster, NodeID: id, ElectionRTT: 10, HeartbeatRTT: 1, CheckQuorum: true, SnapshotEntries: entries, CompactionOverhead: entries,
	}))

	panic(state.Listen(os.Args[2], func(request keyvalue.Request) (any, error) {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		switch {
		case request.Operation == "status":
			leader, _, err := host.GetLeaderID(cluster)
			return map[string]any{"id": id, "leads": leader == id, "received": events.received.Load()}, err
		case request.Operation == "transfer":
			return nil, host.RequestLeaderTransfer(cluster, keyvalue.Must(strconv.ParseUint(request.Key, 10, 64)))
		case request.IsRead():
			return host.SyncRead(ctx, cluster, request)
		}
		result, err := host.SyncPropose(ctx, host.GetNoOPSession(cluster), request.Encode())
		if err == nil && result.Value == 0 {
			return keyvalue.Refused{}, nil
		}
		return nil, err
	}))
}
