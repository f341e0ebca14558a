// Package shop takes orders, and bills each one once. It knows nothing of Lifeboat.
package shop

import (
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	timeout    = time.Second
	retryDelay = 200 * time.Millisecond
	// Enough for an election, even if each attempt fails at once.
	attempts = 200
)

// Shop has one connection for its orders, and one for its worker.
type Shop struct {
	checkout *nats.Conn
	billing  *nats.Conn
	js       nats.JetStreamContext
	worker   sync.WaitGroup
	// A real shop has a table with a unique key.
	isBilled map[string]bool
	bills    []string
}

func connect(url string) (*nats.Conn, error) {
	return nats.Connect(url, nats.MaxReconnects(-1), nats.ReconnectWait(retryDelay))
}

// Start creates the stream and the consumer, and starts the worker.
func (s *Shop) Start(url string) (err error) {
	if s.checkout, err = connect(url); err != nil {
		return err
	}
	if s.js, err = s.checkout.JetStream(nats.MaxWait(timeout)); err != nil {
		return err
	}
	if s.billing, err = connect(url); err != nil {
		return err
	}
	orders, err := subscribe(s.billing)
	if err != nil {
		return err
	}
	s.isBilled = map[string]bool{}
	s.worker.Go(func() { s.work(orders) })
	return nil
}

func subscribe(client *nats.Conn) (*nats.Subscription, error) {
	js, err := client.JetStream(nats.MaxWait(30 * time.Second))
	if err != nil {
		return nil, err
	}
	stream := nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}, Replicas: 3}
	if _, err := js.AddStream(&stream); err != nil {
		return nil, err
	}
	config := nats.ConsumerConfig{Durable: "billing", AckPolicy: nats.AckExplicitPolicy, AckWait: timeout}
	consumer, err := js.AddConsumer("ORDERS", &config)
	if err != nil {
		return nil, err
	}
	return js.PullSubscribe("", config.Durable, nats.Bind("ORDERS", consumer.Name))
}

// Stop returns when the worker has ended.
func (s *Shop) Stop() {
	s.checkout.Close()
	s.billing.Close()
	s.worker.Wait()
}

// TakeOrders returns when the stream has stored all orders.
func (s *Shop) TakeOrders(count int) error {
	for number := range count {
		if err := s.takeOrder(fmt.Sprintf("order-%d", number)); err != nil {
			return err
		}
	}
	return nil
}

func (s *Shop) takeOrder(id string) (err error) {
	order := fmt.Appendf(nil, `{"id": %q, "cents": 995}`, id)
	for range attempts {
		// With this ID, the stream recognizes a retry.
		if _, err = s.js.Publish("orders.new", order, nats.MsgId(id)); err == nil {
			return nil
		}
		time.Sleep(retryDelay)
	}
	return fmt.Errorf("%s was not stored: %w", id, err)
}

func (s *Shop) work(orders *nats.Subscription) {
	for !s.billing.IsClosed() {
		// The consumer delivers an unacknowledged order again.
		if s.billNext(orders) != nil {
			time.Sleep(retryDelay)
		}
	}
}

func (s *Shop) billNext(orders *nats.Subscription) error {
	messages, err := orders.Fetch(1, nats.MaxWait(timeout))
	if err != nil {
		return err
	}
	if order := string(messages[0].Data); !s.isBilled[order] {
		s.isBilled[order] = true
		s.bills = append(s.bills, order)
	}
	return messages[0].AckSync(nats.AckWait(timeout))
}

// BilledOrders returns the payload of each bill. Call it after Stop.
func (s *Shop) BilledOrders() []string {
	return s.bills
}
