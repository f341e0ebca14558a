// Reads streams with pull consumers, ordered consumers and watchers.

package main

import (
	"errors"
	"time"

	"github.com/nats-io/nats.go"
)

// With the default of 5 s, an idle worker would delay each shutdown.
const fetchWait = 500 * time.Millisecond

func (app *App) startReader(stream Stream, consumer Consumer) error {
	switch consumer.Mode {
	case "pull":
		return app.pull(stream, consumer)
	case "ordered":
		return app.follow(stream, consumer)
	case "watcher":
		return app.watch(stream, consumer)
	}
	return nil
}

func (app *App) pull(stream Stream, consumer Consumer) error {
	subscription, err := app.subscribe(stream, consumer)
	if err != nil {
		return err
	}
	app.subscriptions = append(app.subscriptions, subscription)
	app.repeat(consumer.Rate, func(int) error {
		messages, err := subscription.Fetch(1, nats.MaxWait(fetchWait))
		if err != nil {
			return err
		}
		if err := app.process(stream, consumer, messages[0]); err != nil {
			return err
		}
		return messages[0].Ack()
	})
	return nil
}

func (app *App) subscribe(stream Stream, consumer Consumer) (*nats.Subscription, error) {
	config := consumer.Config
	if !consumer.IsCreatedByLibrary {
		if err := app.createMissingConsumer(stream, consumer); err != nil {
			return nil, err
		}
		return app.jetStream.PullSubscribe(config.FilterSubject, consumer.Name, nats.Bind(stream.Name, consumer.Name))
	}
	options := []nats.SubOpt{nats.BindStream(stream.Name), nats.AckWait(config.AckWait), nats.MaxDeliver(config.MaxDeliver)}
	// A consumer from saved positions has another policy, which the library would reject.
	if config.DeliverPolicy == nats.DeliverNewPolicy && app.isConsumerMissing(stream, consumer) {
		options = append(options, nats.DeliverNew())
	}
	return app.jetStream.PullSubscribe(config.FilterSubject, consumer.Name, options...)
}

func (app *App) isConsumerMissing(stream Stream, consumer Consumer) bool {
	_, err := app.jetStream.ConsumerInfo(stream.Name, consumer.Name)
	return errors.Is(err, nats.ErrConsumerNotFound)
}

func (app *App) createMissingConsumer(stream Stream, consumer Consumer) error {
	if !consumer.IsCreatedByApp || !app.isConsumerMissing(stream, consumer) {
		return nil
	}
	config := consumer.Config
	config.Durable = consumer.Name
	_, err := app.jetStream.AddConsumer(stream.Name, &config)
	return err
}

func (app *App) follow(stream Stream, consumer Consumer) error {
	handler := func(message *nats.Msg) { report(app.process(stream, consumer, message)) }
	subscription, err := app.jetStream.Subscribe(stream.Config.Subjects[0], handler, nats.OrderedConsumer())
	if err != nil {
		return err
	}
	app.subscriptions = append(app.subscriptions, subscription)
	return nil
}

func (app *App) watch(stream Stream, consumer Consumer) error {
	bucket, err := app.jetStream.KeyValue(stream.bucket())
	if err != nil {
		return err
	}
	watcher, err := bucket.WatchAll()
	if err != nil {
		return err
	}
	app.watchers = append(app.watchers, watcher)
	go func() {
		for entry := range watcher.Updates() {
			// nil marks the end of the initial values.
			if entry != nil {
				app.deliveries.record(stream, consumer, entry.Revision(), entry.Value())
			}
		}
	}()
	return nil
}

func (app *App) process(stream Stream, consumer Consumer, message *nats.Msg) error {
	metadata, err := message.Metadata()
	if err != nil {
		return err
	}
	app.deliveries.record(stream, consumer, metadata.Sequence.Stream, message.Data)
	return nil
}
