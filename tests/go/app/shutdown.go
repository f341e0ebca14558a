// Ends the application. Unsubscribe and Drain delete each consumer that the library has created.

package main

import (
	"time"

	"github.com/nats-io/nats.go"
)

// A fault can leave publishes unanswered for good, and a drill kills the application after 10 s.
const shutdownWait = time.Second

func (app *App) shutDown() {
	app.workers.Wait()
	select {
	case <-app.jetStream.PublishAsyncComplete():
	case <-time.After(shutdownWait):
	}
	for _, watcher := range app.watchers {
		report(watcher.Stop())
	}
	switch app.account.Shutdown {
	case "Unsubscribe":
		for _, subscription := range app.subscriptions {
			report(subscription.Unsubscribe())
		}
	case "Drain":
		drain(app.subscriptions)
	}
	report(app.connection.FlushTimeout(shutdownWait))
	app.connection.Close()
}

func drain(subscriptions []*nats.Subscription) {
	for _, subscription := range subscriptions {
		report(subscription.Drain())
	}
	// The library deletes the consumers in the background, and has no way to wait for that.
	time.Sleep(shutdownWait)
}
