// Cases for the Go client. tests/drills/clients/needs_go.rs selects them by their names,
// because some have to fail and one never ends.
package cases

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"strconv"
	"testing"
	"time"

	"lifeboat"

	"github.com/nats-io/nats.go"
)

const parallelTests = 20

var oneNode = lifeboat.Config{
	Nodes:   1,
	Streams: []lifeboat.Stream{{Name: "ORDERS", Subjects: []string{"orders.>"}}},
}

func placeOrders(t *testing.T, drill *lifeboat.Drill, orders int) {
	t.Helper()
	connection, err := nats.Connect(drill.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer connection.Close()
	jetStream, err := connection.JetStream(nats.MaxWait(30 * time.Second))
	if err != nil {
		t.Fatal(err)
	}
	for range orders {
		if _, err := jetStream.Publish("orders.new", []byte("paid")); err != nil {
			t.Fatal(err)
		}
	}
}

func loseOrders(t *testing.T, drill *lifeboat.Drill) {
	drill.Backup("ORDERS", "nightly")
	placeOrders(t, drill, 200)
	drill.Start(drill.Kill("leader of ORDERS", lifeboat.KillOptions{Wipe: true}))
	drill.Restore("nightly")
}

func expect(t *testing.T, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func TestClientSendsEachKindOfValue(t *testing.T) {
	orders := lifeboat.Stream{Name: "ORDERS", Subjects: []string{"orders.>"}, Replicas: 3}
	drill := lifeboat.Start(t, lifeboat.Config{Streams: []lifeboat.Stream{orders}})
	placeOrders(t, drill, 3)
	drill.RunFor(time.Microsecond)
	drill.Update("ORDERS", lifeboat.Fields{"max_msgs": 1000})
	options := lifeboat.LatencyOptions{MoreNodes: []string{"n2"}, From: []string{"n3"}}
	expect(t, drill.Latency("n1", time.Millisecond, options), "n1")
	drill.Heal()
	expect(t, drill.AddNode(), "n4")
	expect(t, len(drill.URLs), 4)
	expect(t, drill.Find("spare of ORDERS"), "n4")
	drill.WaitReplicas("ORDERS", lifeboat.WaitReplicasOptions{Replicas: 3, Within: time.Minute})
	status := drill.Status()
	expect(t, status.Nodes[3], lifeboat.NodeStatus{Node: "n4", State: "running"})
	expect(t, status.Streams[0].Replicas[0].Messages, 3)
	expect(t, drill.Finish().Acknowledged, 3)
}

func TestClientReadsAResultThatFails(t *testing.T) {
	drill := lifeboat.Start(t, oneNode)
	loseOrders(t, drill)
	result := drill.FinishUnchecked()
	expect(t, []any{result.Passed, result.Result, result.Lost}, []any{false, "fail", 200})
	expect(t, result.Findings[0].Kind, "app-lost")
}

func TestClientReturnsTheErrorOfAStep(t *testing.T) {
	drill := lifeboat.Start(t, oneNode)
	_, err := drill.TryStep("kill", lifeboat.Fields{"node": "n7"})
	var invalid *lifeboat.Error
	expect(t, errors.As(err, &invalid) && invalid.Kind == "invalid", true)
	placeOrders(t, drill, 1)
}

func TestClientLoadsAFileOnAnotherVersion(t *testing.T) {
	file := t.TempDir() + "/drill.toml"
	scenario := `
name = "from-file"
guarantee = "embedded"
about = "A test."
cluster = { nodes = 1 }
stream = [{ name = "ORDERS", subjects = ["orders.>"] }]
step = [{ publish = { stream = "ORDERS", messages = 100 } }, { run = "1ms" }]
expect = { lost = "nothing" }
`
	expect(t, os.WriteFile(file, []byte(scenario), 0o600), nil)
	drill := lifeboat.Start(t, lifeboat.Config{File: file, ServerVersion: "2.12.8", Runtime: "process"})
	expect(t, drill.ServerVersion, "2.12.8")
	drill.NextStep()
	expect(t, len(drill.Status().Planned), 1)
	expect(t, drill.Leader("ORDERS"), "n1")
}

// The command of the worker is in the variable WORKER.
func TestServiceFaults(t *testing.T) {
	for _, fault := range lifeboat.ServiceFaults {
		if fault != "deployment" && fault != "crash-after-acknowledgement" {
			continue
		}
		t.Run(fault, func(t *testing.T) {
			worker := lifeboat.Fields{"name": "worker", "command": os.Getenv("WORKER")}
			drill := lifeboat.Start(t, lifeboat.Config{
				Expect:   lifeboat.Fields{"delivery": "at-least-once"},
				Scenario: lifeboat.Fields{"app": []lifeboat.Fields{worker}},
			})
			drill.Send("orders.new", `{"order": "{id}"}`, 5)
			drill.WaitConsumed()
			drill.During(fault, func() { drill.Send("orders.new", `{"order": "{id}"}`, 20) })
			drill.WaitConsumed()
		})
	}
}

func TestFailingLoss(t *testing.T) {
	loseOrders(t, lifeboat.Start(t, oneNode))
}

func TestFailingStep(t *testing.T) {
	lifeboat.Start(t, oneNode).Kill("n7")
}

func inParallel(t *testing.T, test func(t *testing.T, drill *lifeboat.Drill, number int)) {
	for number := range parallelTests {
		number := number
		t.Run(strconv.Itoa(number), func(t *testing.T) {
			t.Parallel()
			test(t, lifeboat.Start(t, oneNode), number)
		})
	}
}

func TestParallelRestart(t *testing.T) {
	inParallel(t, func(t *testing.T, drill *lifeboat.Drill, number int) {
		placeOrders(t, drill, number+1)
		drill.Start(drill.Kill("n1"))
		drill.WaitReplicas("ORDERS")
		expect(t, drill.Finish().Acknowledged, number+1)
	})
}

func TestParallelWait(t *testing.T) {
	inParallel(t, func(t *testing.T, drill *lifeboat.Drill, number int) {
		placeOrders(t, drill, 3)
		expect(t, os.WriteFile(fmt.Sprintf("started/%d", number), nil, 0o600), nil)
		drill.RunFor(5 * time.Minute)
	})
}
