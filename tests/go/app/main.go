// The Go application of the generated recoveries. It works on the account of case.json,
// and appends what it has processed to received.jsonl.
//
// It keeps the defaults of nats.go for reconnects, heartbeats and the timeouts of requests.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"
)

type App struct {
	account       Account
	connection    *nats.Conn
	jetStream     nats.JetStreamContext
	deliveries    *DeliveryLog
	stop          <-chan struct{}
	workers       sync.WaitGroup
	subscriptions []*nats.Subscription
	watchers      []nats.KeyWatcher
}

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	lifetime, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer cancel()
	app := &App{stop: lifetime.Done()}
	var err error
	if app.account, err = readAccount("case.json"); err != nil {
		return err
	}
	if app.deliveries, err = openDeliveryLog("received.jsonl"); err != nil {
		return err
	}
	if app.connection, err = nats.Connect(os.Getenv("NATS_URL")); err != nil {
		return err
	}
	if app.jetStream, err = app.connection.JetStream(); err != nil {
		return err
	}
	app.start()
	<-app.stop
	app.shutDown()
	return nil
}

// start continues after an error, because the runbook may have omitted a stream or a consumer.
func (app *App) start() {
	for _, stream := range app.account.Streams {
		report(app.createMissingStream(stream))
		for _, consumer := range stream.Consumers {
			report(app.startReader(stream, consumer))
		}
	}
	for _, stream := range app.account.Streams {
		report(app.startWriter(stream))
	}
}

// repeat starts a worker that ends between two calls, so that it acknowledges what it has processed.
func (app *App) repeat(rate float64, work func(number int) error) {
	interval := time.Duration(float64(time.Second) / rate)
	app.workers.Go(func() {
		for number := 0; ; number++ {
			report(work(number))
			select {
			case <-app.stop:
				return
			case <-time.After(interval):
			}
		}
	})
}

func report(err error) {
	if err != nil {
		log.Print(err)
	}
}
