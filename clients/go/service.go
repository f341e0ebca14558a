package lifeboat

const (
	// A request has at most 1 MiB, and Base64 adds a third.
	batchBytes = 512 << 10
	// The padding, the quotes and the separator of an item.
	itemOverhead = 8
)

// During lets one of the [Faults] or [ServiceFaults] hit the messages that work sends.
// The cluster recovers beside work, and During waits for that. The drill is inconclusive if the fault meets no
// traffic.
func (d *Drill) During(fault string, work func()) {
	d.t.Helper()
	d.BeginFault(fault)
	work()
	d.EndFault()
}

// Accepted reports the messages that the service has accepted from its callers. The others
// need not be stored. An item is the exact payload of a message, or an ID that its payload
// or its headers contain. Repeated calls add items.
func (d *Drill) Accepted(items []string) {
	d.t.Helper()
	d.report(Fields{"request": "accepted"}, items)
}

// Processed reports the work that the service has done, with an item for each time. The
// items are like those of [Drill.Accepted].
func (d *Drill) Processed(items []string) {
	d.t.Helper()
	d.report(Fields{"request": "processed"}, items)
}

// ProcessedBy is like [Drill.Processed], for one of several consumers.
func (d *Drill) ProcessedBy(consumer string, items []string) {
	d.t.Helper()
	d.report(Fields{"request": "processed", "consumer": consumer}, items)
}

func (d *Drill) report(request Fields, items []string) {
	d.t.Helper()
	for _, batch := range batches(items) {
		d.check(d.lab.request(merged(request, Fields{"items": batch}), &struct{}{}))
	}
}

// batches returns one batch even without items, because "nothing" is a report too.
func batches(items []string) [][][]byte {
	var full [][][]byte
	batch, size := [][]byte{}, 0
	for _, item := range items {
		if size+len(item) > batchBytes {
			full = append(full, batch)
			batch, size = nil, 0
		}
		batch = append(batch, []byte(item))
		size += len(item) + itemOverhead
	}
	return append(full, batch)
}
