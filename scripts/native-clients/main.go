// The peer of scripts/bench-clients. It overwrites random keys at full speed with a store's usual Go client, and prints the
// acknowledged writes per second. A write that fails ends it.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"log"
	mathrand "math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/nats-io/nats.go"
	etcd "go.etcd.io/etcd/client/v3"
)

const (
	timeout         = 30 * time.Second
	stateValueBytes = 1024
)

// A writer stores a value, and returns once the store has acknowledged it. All writes to a server share one connection.
type writer func(key string, value []byte) error

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func connectEtcd(host string) writer {
	client, err := etcd.New(etcd.Config{Endpoints: []string{host + ":2379"}})
	check(err)
	return func(key string, value []byte) error {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		_, err := client.Put(ctx, key, string(value))
		return err
	}
}

func connectZooKeeper(host string) writer {
	client, _, err := zk.Connect([]string{host + ":2181"}, timeout, zk.WithLogInfo(false))
	check(err)
	return func(key string, value []byte) error {
		_, err := client.Set("/"+key, value, -1)
		if errors.Is(err, zk.ErrNoNode) {
			_, err = client.Create("/"+key, value, 0, zk.WorldACL(zk.PermAll))
		}
		return err
	}
}

// The stream of the bucket must exist.
func connectNats(host string) writer {
	client, err := nats.Connect("nats://" + host + ":4222")
	check(err)
	stream, err := client.JetStream(nats.MaxWait(timeout))
	check(err)
	return func(key string, value []byte) error {
		_, err := stream.Publish("$KV.b."+key, value)
		return err
	}
}

// load keeps this many writes in flight, spread over the servers, until next has no more keys.
func load(writers []writer, inFlight, valueBytes int, next func() (int, bool)) {
	var group sync.WaitGroup
	for number := range inFlight {
		group.Add(1)
		go func() {
			defer group.Done()
			value := make([]byte, valueBytes)
			rand.Read(value)
			for key, ok := next(); ok; key, ok = next() {
				check(writers[number%len(writers)](fmt.Sprint("native", key), value))
			}
		}()
	}
	group.Wait()
}

func main() {
	store := flag.String("store", "etcd", "etcd, zookeeper or nats; the arguments are the addresses of its servers")
	keys := flag.Int("keys", 8192, "number of keys, which are written once before the load")
	valueBytes := flag.Int("value-bytes", 256, "size of the values of the load")
	inFlight := flag.Int("in-flight", 512, "number of concurrent writes")
	warmUp := flag.Duration("warm-up", 4*time.Second, "time before the measurement")
	duration := flag.Duration("time", 4*time.Second, "time of the measurement")
	flag.Parse()

	connect, ok := map[string]func(string) writer{"etcd": connectEtcd, "zookeeper": connectZooKeeper, "nats": connectNats}[*store]
	if !ok {
		log.Fatalf("unknown store %q", *store)
	}
	var writers []writer
	for _, host := range flag.Args() {
		writers = append(writers, connect(host))
	}

	var begun atomic.Int64
	load(writers, *inFlight, stateValueBytes, func() (int, bool) {
		key := int(begun.Add(1) - 1)
		return key, key < *keys
	})
	go load(writers, *inFlight, *valueBytes, func() (int, bool) {
		begun.Add(1)
		return mathrand.IntN(*keys), true
	})
	time.Sleep(*warmUp)
	before, start := begun.Load(), time.Now()
	time.Sleep(*duration)
	fmt.Println(float64(begun.Load()-before) / time.Since(start).Seconds())
}
