package lifeboat

import (
	"fmt"
	"maps"
	"path/filepath"
)

// Fields are the keys and values of a table in a scenario file.
type Fields = map[string]any

// Config describes a drill. The zero value is a cluster of three nodes without streams.
type Config struct {
	// Nodes is the number of nodes, which are named n1, n2 and so on.
	Nodes int
	// Streams are created before [Start] returns.
	Streams []Stream
	// ServerConfig is a nats-server configuration whose limits and timing apply.
	ServerConfig string
	// Expect has fields of the table expect, such as {"lost": "after-backup"}.
	Expect Fields
	// Scenario has other fields of a scenario file, such as "workload".
	Scenario Fields
	// File is a scenario file or a built-in drill, instead of all of the above.
	File string

	// ServerVersion is a version of nats-server, such as "2.14". A missing one is
	// downloaded. The default is LIFEBOAT_SERVER_VERSION, or the newest known one.
	ServerVersion string
	// ServerBinary is a binary of nats-server. The default is LIFEBOAT_SERVER.
	ServerBinary string
	// Runtime is "process" or "container". The default is LIFEBOAT_RUNTIME, or "process".
	Runtime string
	// Seed is the seed of all random choices.
	Seed uint64
	// Artifacts is the parent of the directory of the run. The default is lifeboat-runs.
	Artifacts string
	// KeepArtifacts keeps that directory even if the drill passes.
	KeepArtifacts bool
}

// Stream is a stream that the drill creates.
type Stream struct {
	Name     string   `json:"name"`
	Subjects []string `json:"subjects,omitempty"`
	// Replicas is 1 by default.
	Replicas int `json:"replicas,omitempty"`
	// Mirror names another stream of the drill.
	Mirror string `json:"mirror,omitempty"`
	// Sources name other streams of the drill.
	Sources []string `json:"sources,omitempty"`
	// ExternalConsumers are durable consumers that the drill creates for the test to read.
	ExternalConsumers []string `json:"external_consumers,omitempty"`
	// Config has other fields as the server names them, such as {"retention": "workqueue"}.
	Config Fields `json:"config,omitempty"`
}

type startRequest struct {
	Request       string `json:"request"`
	Protocol      int    `json:"protocol"`
	Name          string `json:"name"`
	Scenario      Fields `json:"scenario"`
	File          string `json:"file,omitempty"`
	ServerVersion string `json:"server_version,omitempty"`
	ServerBinary  string `json:"server_binary,omitempty"`
	Runtime       string `json:"runtime,omitempty"`
	Seed          uint64 `json:"seed,omitempty"`
	Artifacts     string `json:"artifacts,omitempty"`
	KeepArtifacts bool   `json:"keep_artifacts"`
}

func (c Config) request(name string) (startRequest, error) {
	scenario, err := c.scenario()
	return startRequest{
		Request:       "start",
		Protocol:      protocol,
		Name:          name,
		Scenario:      scenario,
		File:          c.File,
		ServerVersion: c.ServerVersion,
		ServerBinary:  c.ServerBinary,
		Runtime:       c.Runtime,
		Seed:          c.Seed,
		Artifacts:     c.Artifacts,
		KeepArtifacts: c.KeepArtifacts,
	}, err
}

func (c Config) scenario() (Fields, error) {
	cluster := Fields{}
	if c.Nodes != 0 {
		cluster["nodes"] = c.Nodes
	}
	if c.ServerConfig != "" {
		// A replay starts in the artifacts, and has to find the same file.
		path, err := filepath.Abs(c.ServerConfig)
		if err != nil {
			return nil, err
		}
		cluster["config"] = path
	}
	scenario := merged(c.Scenario, nil)
	for name, additions := range map[string]Fields{"cluster": cluster, "expect": c.Expect} {
		if len(additions) == 0 {
			continue
		}
		table, isTable := scenario[name].(Fields)
		if !isTable && scenario[name] != nil {
			return nil, fmt.Errorf("Config.Scenario[%q] is a %T; use lifeboat.Fields", name, scenario[name])
		}
		scenario[name] = merged(table, additions)
	}
	if len(c.Streams) > 0 {
		if scenario["stream"] != nil {
			return nil, fmt.Errorf("set either Config.Streams or Config.Scenario[%q]", "stream")
		}
		scenario["stream"] = c.Streams
	}
	return scenario, nil
}

// merged returns a new map, because parallel tests can share a Config.
func merged(fields, additions Fields) Fields {
	all := Fields{}
	maps.Copy(all, fields)
	maps.Copy(all, additions)
	return all
}
