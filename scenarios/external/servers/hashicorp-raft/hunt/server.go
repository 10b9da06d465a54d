// A key/value store on hashicorp/raft, which answers the lines of an adapter on port 7000.
// Arguments: its name, and those of the first members. The settings are in the environment.
package main

import (
	"encoding/json"
	"hash/crc32"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	boltdb "github.com/hashicorp/raft-boltdb"
)

type request struct {
	Op, Value string
	Key       int
	From      any
}

type reply map[string]any

type store struct {
	sync.Mutex
	data map[int]any
}

func (s *store) perform(r request) reply {
	s.Lock()
	defer s.Unlock()
	switch r.Op {
	case "get":
		return reply{"output": s.data[r.Key]}
	case "put":
		s.data[r.Key] = r.Value
	case "append":
		old, _ := s.data[r.Key].(string)
		s.data[r.Key] = old + r.Value
	case "delete":
		delete(s.data, r.Key)
	case "cas":
		ok := s.data[r.Key] == r.From
		if ok {
			s.data[r.Key] = r.Value
		}
		return reply{"ok": ok}
	}
	return reply{}
}

func (s *store) Apply(entry *raft.Log) any {
	var r request
	must(0, json.Unmarshal(entry.Data, &r))
	return s.perform(r)
}

func (s *store) Snapshot() (raft.FSMSnapshot, error) {
	s.Lock()
	defer s.Unlock()
	return snapshot(must(json.Marshal(s.data))), nil
}

func (s *store) Restore(from io.ReadCloser) error {
	s.Lock()
	defer s.Unlock()
	s.data = nil
	return json.NewDecoder(from).Decode(&s.data)
}

type snapshot string

func (s snapshot) Release() {}

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	must(io.WriteString(sink, string(s)))
	return sink.Close()
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func address(name string) raft.ServerAddress { return raft.ServerAddress(name + ":7001") }

// The latest term in which this server, as the leader, has applied all earlier entries.
var caughtUp atomic.Uint64

func handle(node *raft.Raft, s *store, r request) (reply, error) {
	term := node.CurrentTerm()
	switch {
	case r.Op == "state":
		return reply{"output": crc32.ChecksumIEEE([]byte(must(s.Snapshot()).(snapshot)))}, nil
	case r.Op == "snapshot":
		return reply{}, node.Snapshot().Error()
	case node.State() != raft.Leader:
		return reply{"type": "fail"}, nil
	case r.Op == "transfer":
		return reply{}, node.LeadershipTransfer().Error()
	case r.Op == "join":
		return reply{}, node.AddVoter(raft.ServerID(r.Value), address(r.Value), 0, time.Second).Error()
	case r.Op == "leave":
		return reply{}, node.RemoveServer(raft.ServerID(r.Value), 0, time.Second).Error()
	case r.Op == "get" && os.Getenv("READS") == "verified" && caughtUp.Load() == term:
		if node.VerifyLeader().Error() != nil || node.CurrentTerm() != term {
			return reply{"type": "fail"}, nil
		}
		return s.perform(r), nil
	}
	future := node.Apply(must(json.Marshal(r)), time.Second)
	if err := future.Error(); err != nil {
		return nil, err
	}
	caughtUp.Store(term)
	return future.Response().(reply), nil
}

func main() {
	name, config := os.Args[1], raft.DefaultConfig()
	config.LocalID, config.LogLevel, config.ShutdownOnRemove = raft.ServerID(name), "info", false
	config.HeartbeatTimeout, config.ElectionTimeout = 500*time.Millisecond, 500*time.Millisecond
	config.CommitTimeout, config.SnapshotInterval, config.SnapshotThreshold = 200*time.Millisecond, 2*time.Second, 20
	config.TrailingLogs = must(strconv.ParseUint(os.Getenv("TRAILING"), 10, 64))
	config.MaxAppendEntries = must(strconv.Atoi(os.Getenv("BATCH")))
	config.PreVoteDisabled = os.Getenv("PRE_VOTE") == "false"
	s, db := &store{data: map[int]any{}}, must(boltdb.NewBoltStore("raft.db"))
	advertised := must(net.ResolveTCPAddr("tcp", string(address(name))))
	transport := must(raft.NewTCPTransport(":7001", advertised, 3, 5*time.Second, os.Stderr))
	node := must(raft.NewRaft(config, s, db, db, must(raft.NewFileSnapshotStore(".", 2, os.Stderr)), transport))
	var first raft.Configuration
	for _, member := range strings.Split(os.Args[2], ",") {
		first.Servers = append(first.Servers, raft.Server{ID: raft.ServerID(member), Address: address(member)})
	}
	// This is refused on a spare, and after a restart.
	_ = node.BootstrapCluster(first).Error()
	for listener := must(net.Listen("tcp", ":7000")); ; {
		go func(client net.Conn) {
			defer client.Close()
			for lines, r := json.NewDecoder(client), (request{}); lines.Decode(&r) == nil; r = (request{}) {
				answer, err := handle(node, s, r)
				if err != nil {
					answer = reply{"error": err.Error()}
				}
				json.NewEncoder(client).Encode(answer)
			}
		}(must(listener.Accept()))
	}
}
