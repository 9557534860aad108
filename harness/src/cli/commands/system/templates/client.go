// The client program of a store: it reads requests from standard input and writes responses, one JSON object per line.
//
// Fill in connection and perform. As written, they speak a line protocol: `GET key`, `SET key value` and so on, with a line of JSON
// in response. Shakedown starts one process for each client. Print diagnostics to standard error only.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"time"
)

// failed means that the operation has not taken effect and never will. Any other error leaves its outcome unknown.
type failed string

func (f failed) Error() string { return string(f) }

type request struct {
	ID         int64
	F          string
	Key, Value json.RawMessage
	Address    string
	Fresh, Own bool
	DeadlineMs int64 `json:"deadline_ms"`
}

// connection leads to one server. Turn off a driver's retries and redirects: a repeated append looks like a bug of the store.
type connection struct {
	net.Conn
	responses *json.Decoder
}

func connect(address string, timeout time.Duration) (*connection, error) {
	socket, err := net.DialTimeout("tcp", address, timeout)
	return &connection{socket, json.NewDecoder(socket)}, err
}

func (c *connection) call(format string, args ...any) (response json.RawMessage, err error) {
	if _, err = fmt.Fprintf(c, format+"\n", args...); err == nil {
		err = c.responses.Decode(&response)
	}
	return response, err
}

// perform performs an operation that the description lists under `client.operations`, or a step `client: [NAME, ...]`.
func perform(store *connection, r request, timeout time.Duration) (any, error) {
	if err := store.SetDeadline(time.Now().Add(timeout)); err != nil {
		return nil, err
	}
	switch r.F {
	case "read", "list": // Returns the written number or string, the appended numbers in order, or nil.
		return store.call("GET %s", r.Key)
	case "write":
		return store.call("SET %s %s", r.Key, r.Value)
	case "cas": // The value is [expected, new], where null expects a missing key.
		var values [2]json.RawMessage
		if err := json.Unmarshal(r.Value, &values); err != nil {
			return nil, err
		}
		swapped, err := store.call("CAS %s %s %s", r.Key, values[0], values[1])
		if string(swapped) == "false" {
			err = failed("mismatch")
		}
		return nil, err
	case "append":
		return store.call("APPEND %s %s", r.Key, r.Value)
	case "status": // Returns what `server.status` selects from.
		return store.call("STATUS")
	}
	return nil, failed("unsupported: " + r.F)
}

var connections = map[string]*connection{}

func disconnect(address string) {
	if store := connections[address]; store != nil {
		store.Close()
		delete(connections, address)
	}
}

func respond(r request) (any, error) {
	timeout := time.Duration(r.DeadlineMs) * time.Millisecond
	if r.Fresh {
		disconnect(r.Address)
	}
	if connections[r.Address] == nil {
		store, err := connect(r.Address, timeout)
		if err != nil {
			return nil, failed("connect: " + err.Error())
		}
		connections[r.Address] = store
	}
	return perform(connections[r.Address], r, timeout)
}

func main() {
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for r := (request{}); input.Decode(&r) == nil; r = (request{}) {
		value, err := respond(r)
		response := map[string]any{"id": r.ID, "type": "ok", "value": value}
		if errors.As(err, new(failed)) {
			response = map[string]any{"id": r.ID, "type": "fail", "error": err.Error()}
		} else if err != nil {
			disconnect(r.Address) // A late response must not be taken for that of the next request.
			response = map[string]any{"id": r.ID, "type": "info", "error": err.Error()}
		}
		if output.Encode(response) != nil {
			return
		}
	}
}
