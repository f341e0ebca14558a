// Package lifeboat runs recovery drills for NATS JetStream in Go tests.
//
// [Start] starts a real cluster. The test publishes with its own client, and breaks the
// cluster. At the end, Lifeboat reads every replica, and checks each acknowledged message.
//
// The program lifeboat has to be in the path, or be named in the variable LIFEBOAT.
package lifeboat

import "testing"

// Drill is a running cluster. Lifeboat records the traffic at its addresses.
//
// A method that does not succeed ends the test with t.Fatal, so call it from the
// goroutine of the test. [Drill.TryStep] returns the error instead.
type Drill struct {
	// URL is an address with the login. It leads to any running node.
	URL string `json:"url"`
	// URLs has one address for each node, without the login.
	URLs     []string `json:"urls"`
	User     string   `json:"user"`
	Password string   `json:"password"`
	// SystemUser is a user of the system account.
	SystemUser     string `json:"system_user"`
	SystemPassword string `json:"system_password"`
	ServerVersion  string `json:"server"`
	// Artifacts is the directory with the history and the logs.
	Artifacts string `json:"artifacts"`

	t          testing.TB
	lab        *lab
	isFinished bool
	result     *Result
}

// Start starts a cluster and its streams. When the test ends, [Drill.Finish] runs. If the
// test has failed by then, the findings are logged, and the logs of the servers stay.
func Start(t testing.TB, config Config) *Drill {
	t.Helper()
	d := &Drill{t: t}
	request, err := config.request(t.Name())
	d.check(err)
	d.lab, err = startLab()
	d.check(err)
	t.Cleanup(d.cleanUp)
	d.check(d.lab.request(request, d))
	return d
}

func (d *Drill) cleanUp() {
	d.t.Helper()
	defer func() {
		d.t.Helper()
		if progress := d.lab.close(); progress != "" && (d.t.Failed() || testing.Verbose()) {
			d.t.Logf("lifeboat:\n%s", progress)
		}
	}()
	switch {
	case d.isFinished || d.t.Skipped():
	case d.t.Failed():
		d.explainFailure()
	default:
		d.Finish()
	}
}

// explainFailure puts the findings beside the test's own failure.
func (d *Drill) explainFailure() {
	d.t.Helper()
	var response finishResponse
	if d.lab.request(Fields{"request": "finish", "test_failed": true}, &response) == nil {
		d.t.Logf("lifeboat has checked the drill:\n%s\nlogs: %s", response.Text, d.Artifacts)
	}
}

// Finish stops the servers, reads every replica, and checks each acknowledged message.
// Unless the drill has passed, the test fails with the findings.
func (d *Drill) Finish() Result {
	d.t.Helper()
	result := d.FinishUnchecked()
	if !result.Passed {
		d.t.Error(result.Text)
	}
	return result
}

// FinishUnchecked is like [Drill.Finish], for a test that judges the result itself.
func (d *Drill) FinishUnchecked() Result {
	d.t.Helper()
	if d.result == nil {
		d.isFinished = true
		var response finishResponse
		d.check(d.lab.request(Fields{"request": "finish"}, &response))
		result, err := response.result()
		d.check(err)
		d.result = &result
	}
	return *d.result
}

// TryStep runs a step as a scenario file has it, such as TryStep("kill", Fields{"node": "n2"}).
// It returns the nodes that the step has selected or added. A failed step still fails
// the drill.
func (d *Drill) TryStep(name string, fields any) ([]string, error) {
	if fields == nil {
		fields = Fields{}
	}
	return d.requestStep(Fields{"request": "step", "step": Fields{name: fields}})
}

// NextStep runs the next step of the scenario. [Drill.Finish] runs those that are left.
func (d *Drill) NextStep() []string {
	d.t.Helper()
	nodes, err := d.requestStep(Fields{"request": "next"})
	d.check(err)
	return nodes
}

// Find returns the node with a role, such as "follower of ORDERS". It waits for an
// election, for at most 30 seconds.
func (d *Drill) Find(role string) string {
	d.t.Helper()
	var response struct{ Node string }
	d.check(d.lab.request(Fields{"request": "find", "node": role}, &response))
	return response.Node
}

// Leader returns the node that leads a stream.
func (d *Drill) Leader(stream string) string {
	d.t.Helper()
	return d.Find("leader of " + stream)
}

// Status returns the state of each node, and what it reports of its replicas.
func (d *Drill) Status() Status {
	d.t.Helper()
	var status Status
	d.check(d.lab.request(Fields{"request": "status"}, &status))
	return status
}

// run runs the step of a generated method. options is a slice of structs, or nil.
func (d *Drill) run(step string, required Fields, options any) []string {
	d.t.Helper()
	nodes, err := d.TryStep(step, stepValue(required, options))
	d.check(err)
	return nodes
}

func (d *Drill) requestStep(request Fields) ([]string, error) {
	var response struct{ Nodes, URLs []string }
	if err := d.lab.request(request, &response); err != nil {
		return nil, err
	}
	d.URLs = response.URLs
	return response.Nodes, nil
}

func (d *Drill) check(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatalf("lifeboat: %v", err)
	}
}
