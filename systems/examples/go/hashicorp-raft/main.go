// A key-value server on HashiCorp's Raft library, with its stores for logs and snapshots.
//
// Arguments: NODE ADDRESS DATA n1=HOST:PORT,... ENTRIES-BETWEEN-SNAPSHOTS MAX-RPCS-IN-FLIGHT new|existing
package main

import (
	"errors"
	"io"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"examples/keyvalue"
	"github.com/hashicorp/raft"
	boltdb "github.com/hashicorp/raft-boltdb/v2"
)

type machine struct {
	state    *keyvalue.State
	restored atomic.Uint64
}

func (m *machine) Apply(entry *raft.Log) any {
	return m.state.Apply(keyvalue.Decode(entry.Data))
}

func (m *machine) Snapshot() (raft.FSMSnapshot, error) {
	data, err := m.state.Save()
	return snapshot(data), err
}

func (m *machine) Restore(from io.ReadCloser) error {
	defer from.Close()
	defer m.restored.Add(1)
	return m.state.Load(from)
}

type snapshot []byte

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(s); err != nil {
		_ = sink.Cancel()
		return err
	}
	return sink.Close()
}

func (snapshot) Release() {}

// stopAtSigterm writes a last snapshot, which shortens the next start, and exits.
func stopAtSigterm(node *raft.Raft) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	<-signals
	_ = node.Snapshot().Error()
	_ = node.Shutdown().Error()
	os.Exit(0)
}

func main() {
	keyvalue.PrintVersionIfAsked("github.com/hashicorp/raft")
	id, address, data := os.Args[1], os.Args[2], os.Args[3]
	entries := keyvalue.Must(strconv.ParseUint(os.Args[5], 10, 64))
	config := raft.DefaultConfig()
	config.LocalID, config.LogLevel = raft.ServerID(id), "INFO"
	config.SnapshotThreshold, config.TrailingLogs, config.SnapshotInterval = entries, entries, 100*time.Millisecond
	config.HeartbeatTimeout, config.ElectionTimeout = 500*time.Millisecond, 500*time.Millisecond

	logs := keyvalue.Must(boltdb.NewBoltStore(data + "/raft.db"))
	snapshots := keyvalue.Must(raft.NewFileSnapshotStore(data, 2, os.Stderr))
	transport := keyvalue.Must(raft.NewTCPTransportWithConfig(address+":9000", nil, &raft.NetworkTransportConfig{
		MaxPool: 3, Timeout: 2 * time.Second, MaxRPCsInFlight: keyvalue.Must(strconv.Atoi(os.Args[6])),
	}))
	var members raft.Configuration
	addresses := map[string]raft.ServerAddress{}
	for _, peer := range strings.Split(os.Args[4], ",") {
		name, at, _ := strings.Cut(peer, "=")
		addresses[name] = raft.ServerAddress(at)
		members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(name), Address: addresses[name]})
	}
	// A server that joins an existing cluster waits for the leader.
	if os.Args[7] == "new" && !keyvalue.Must(raft.HasExistingState(logs, logs, snapshots)) {
		keyvalue.Must(0, raft.BootstrapCluster(config, logs, logs, snapshots, transport, members))
	}
	fsm := &machine{state: keyvalue.New()}
	node := keyvalue.Must(raft.NewRaft(config, fsm, logs, logs, snapshots, transport))
	restoredAtStart := fsm.restored.Load()
	go stopAtSigterm(node)

	panic(fsm.state.Listen(address, func(request keyvalue.Request) (any, error) {
		_, leader := node.LeaderWithID()
		target := raft.ServerID(request.Key)
		switch {
		case request.Operation == "status":
			first, err := logs.FirstIndex()
			if first == 0 {
				first = node.LastIndex() + 1
			}
			return map[string]any{
				"leads": node.State() == raft.Leader, "leader": leader, "term": node.CurrentTerm(), "commit": node.CommitIndex(),
				"first": first, "last": node.LastIndex(), "received": fsm.restored.Load() - restoredAtStart,
			}, err
		case request.Operation == "ready" && leader != "":
			return nil, nil
		case request.Operation == "members":
			voters := []raft.ServerID{}
			for _, server := range node.GetConfiguration().Configuration().Servers {
				if server.Suffrage == raft.Voter {
					voters = append(voters, server.ID)
				}
			}
			return voters, nil
		case request.Operation == "snapshot":
			if err := node.Snapshot().Error(); !errors.Is(err, raft.ErrNothingNewToSnapshot) {
				return nil, err
			}
			return nil, nil
		case node.State() != raft.Leader:
			return keyvalue.Refused{}, nil
		case request.Operation == "transfer":
			return nil, node.LeadershipTransferToServer(target, addresses[request.Key]).Error()
		case request.Operation == "remove":
			return nil, node.RemoveServer(target, 0, 2*time.Second).Error()
		case request.Operation == "demote":
			return nil, node.DemoteVoter(target, 0, 2*time.Second).Error()
		case request.Operation == "add-voter":
			return nil, node.AddVoter(target, addresses[request.Key], 0, 2*time.Second).Error()
		}
		// Reads go through the log, too.
		future := node.Apply(request.Encode(), 2*time.Second)
		if err := future.Error(); err != nil {
			return nil, err
		}
		return future.Response(), nil
	}))
}
