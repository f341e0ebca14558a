package lifeboat

import "encoding/json"

// Result is the result of a drill.
type Result struct {
	// Passed is true if the drill has passed, or ended with a known failure of its scenario.
	Passed bool
	// Result is "pass", "fail" or "inconclusive".
	Result       string
	Acknowledged int
	Lost         int
	Findings     []Finding
	// Artifacts exists if the drill has not passed, or with KeepArtifacts.
	Artifacts string
	// Text is the result as the command line prints it.
	Text string
	// JSON is the whole run, as in `lifeboat drill run --json`.
	JSON json.RawMessage
}

// Finding is a violated expectation, or something that could not be checked.
type Finding struct {
	Kind   string
	Result string
	Text   string
}

// Status is what the servers report now.
type Status struct {
	Nodes   []NodeStatus
	Streams []StreamStatus
	// Planned are the steps of the scenario that have not run yet.
	Planned []string
}

// NodeStatus is the state of a node.
type NodeStatus struct {
	Node string
	// State is "running", "unresponsive", "paused" or "stopped".
	State string
}

// StreamStatus has the replicas of a stream on the nodes that respond.
type StreamStatus struct {
	Stream   string
	Replicas []ReplicaStatus
}

// ReplicaStatus is the state of a replica, as its node reports it.
type ReplicaStatus struct {
	Node     string
	Leads    bool
	Messages int
}

type finishResponse struct {
	Passed bool
	Text   string
	Run    json.RawMessage
}

func (r finishResponse) result() (Result, error) {
	var result Result
	err := json.Unmarshal(r.Run, &result)
	result.Passed, result.Text, result.JSON = r.Passed, r.Text, r.Run
	return result, err
}
