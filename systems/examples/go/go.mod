module examples

go 1.27

require (
	github.com/hashicorp/raft v1.7.3
	github.com/hashicorp/raft-boltdb/v2 v2.3.1
	github.com/lni/dragonboat/v3 v3.3.8
	go.etcd.io/bbolt v1.5.1
)
