module native-clients

go 1.27

require (
	github.com/go-zookeeper/zk v1.0.4
	github.com/nats-io/nats.go v1.56.0
	go.etcd.io/etcd/client/v3 v3.7.5
)
