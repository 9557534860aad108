// Package keyvalue has the state and the HTTP interface that the Go examples share. Each example adds only its Raft library.
//
// A request is POST /OPERATION/KEY/OLD, with the value as its body. Status 409 means that it did not take effect and never
// will, and 504 that its outcome is unknown.
package keyvalue

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
)

type Request struct{ Operation, Key, Old, Value string }

func (r Request) IsRead() bool { return r.Operation == "read" || r.Operation == "list" }

func (r Request) Encode() []byte {
	return []byte(strings.Join([]string{r.Operation, r.Key, r.Old, r.Value}, "\n"))
}

func Decode(data []byte) Request {
	fields := strings.SplitN(string(data), "\n", 4)
	return Request{fields[0], fields[1], fields[2], fields[3]}
}

// Refused is the result of a request that has no effect.
type Refused struct{}

// State maps keys to lists. A register is a list of one value.
type State struct {
	lock   sync.Mutex
	values map[string][]string
}

func New() *State { return &State{values: map[string][]string{}} }

func (s *State) Apply(r Request) any {
	s.lock.Lock()
	defer s.lock.Unlock()
	current := s.values[r.Key]
	switch strings.TrimPrefix(r.Operation, "own-") {
	case "read":
		if len(current) > 0 {
			return current[0]
		}
	case "list":
		return append([]string{}, current...)
	case "append":
		s.values[r.Key] = append(current, r.Value)
	case "cas":
		if !slices.Equal(current, []string{r.Old}) {
			return Refused{}
		}
		fallthrough
	case "write":
		s.values[r.Key] = []string{r.Value}
	case "delete":
		delete(s.values, r.Key)
	case "digest":
		data, _ := json.Marshal(s.values)
		return fmt.Sprintf("%d keys, SHA-256 %x", len(s.values), sha256.Sum256(data))
	default:
		return Refused{}
	}
	return nil
}

func (s *State) Save() ([]byte, error) {
	s.lock.Lock()
	defer s.lock.Unlock()
	return json.Marshal(s.values)
}

func (s *State) Load(snapshot io.Reader) error {
	data, err := io.ReadAll(snapshot)
	if err != nil {
		return err
	}
	values := map[string][]string{}
	if err := json.Unmarshal(data, &values); err != nil {
		return err
	}
	s.lock.Lock()
	defer s.lock.Unlock()
	s.values = values
	return nil
}

// Listen serves clients on port 8080. Operations that begin with "own-" read this copy, and all others go to serve.
func (s *State) Listen(address string, serve func(Request) (any, error)) error {
	return http.ListenAndServe(address+":8080", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		path := strings.Split(r.URL.Path+"//", "/")
		value, err := io.ReadAll(r.Body)
		request := Request{path[1], path[2], path[3], string(value)}
		var result any
		if strings.HasPrefix(request.Operation, "own-") {
			result = s.Apply(request)
		} else if err == nil {
			result, err = serve(request)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusGatewayTimeout)
		} else if _, refused := result.(Refused); refused {
			http.Error(w, "refused", http.StatusConflict)
		} else {
			_ = json.NewEncoder(w).Encode(result)
		}
	}))
}

// Must ends the process if a step of its start has failed.
func Must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// PrintVersionIfAsked prints the version of a module and exits, if the first argument is --version.
func PrintVersionIfAsked(module string) {
	if info, ok := debug.ReadBuildInfo(); ok && os.Args[1] == "--version" {
		for _, dependency := range info.Deps {
			if dependency.Path == module {
				fmt.Println(module, dependency.Version)
			}
		}
		os.Exit(0)
	}
}
