// bbolt as a store for shakedown: one JSON request on each line of the input, and one response on each line of the output.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"

	bolt "go.etcd.io/bbolt"
)

type request struct {
	ID, Key int64
	F       string
	Value   any
}

func perform(tx *bolt.Tx, r request) (held any, err error) {
	bucket, key := tx.Bucket([]byte("values")), fmt.Append(nil, r.Key)
	if text := bucket.Get(key); text != nil {
		err = json.Unmarshal(text, &held)
	}
	if r.F == "check" {
		for problem := range tx.Check() {
			err = errors.Join(err, problem)
		}
		return fmt.Sprint(err), nil
	}
	if err != nil || !tx.Writable() {
		return held, err
	}
	if list, _ := held.([]any); r.F == "append" {
		r.Value = append(list, r.Value)
	}
	text, _ := json.Marshal(r.Value)
	return nil, bucket.Put(key, text)
}

// must ends the program at an error, so the outcome of its request stays unknown.
func must(err error) {
	if err != nil {
		log.Fatal("error: ", err)
	}
}

func main() {
	db, err := bolt.Open(os.Args[1], 0o600, nil)
	must(err)
	must(db.Update(func(tx *bolt.Tx) error { _, err := tx.CreateBucketIfNotExists([]byte("values")); return err }))
	for input, r := json.NewDecoder(os.Stdin), (request{}); input.Decode(&r) == nil; r = (request{}) {
		transact, response := db.View, map[string]any{"id": r.ID, "type": "ok"}
		if r.F == "write" || r.F == "append" {
			transact = db.Update
		}
		must(transact(func(tx *bolt.Tx) (err error) { response["value"], err = perform(tx, r); return }))
		must(json.NewEncoder(os.Stdout).Encode(response))
	}
}
