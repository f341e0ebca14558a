// Creates streams, and writes messages, keys and objects.

package main

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/nats-io/nats.go"
)

const objectsPerSecond = 5

func (app *App) createMissingStream(stream Stream) error {
	if !stream.IsCreatedByApp {
		return nil
	}
	_, err := app.jetStream.StreamInfo(stream.Name)
	if !errors.Is(err, nats.ErrStreamNotFound) {
		return err
	}
	config := stream.Config
	switch stream.Kind {
	case "bucket":
		history := uint8(config.MaxMsgsPerSubject)
		_, err = app.jetStream.CreateKeyValue(&nats.KeyValueConfig{Bucket: stream.bucket(), History: history, Replicas: config.Replicas})
	case "objects":
		_, err = app.jetStream.CreateObjectStore(&nats.ObjectStoreConfig{Bucket: stream.bucket(), Replicas: config.Replicas})
	default:
		config.Name = stream.Name
		_, err = app.jetStream.AddStream(&config)
	}
	return err
}

func (app *App) startWriter(stream Stream) error {
	if stream.Kind == "mirror" || stream.IsQuiet {
		return nil
	}
	switch stream.Kind {
	case "bucket":
		bucket, err := app.jetStream.KeyValue(stream.bucket())
		if err != nil {
			return err
		}
		app.repeat(app.account.Rate, func(number int) error { return writeKey(bucket, stream, number) })
	case "objects":
		store, err := app.jetStream.ObjectStore(stream.bucket())
		if err != nil {
			return err
		}
		app.repeat(objectsPerSecond, func(number int) error { return writeObject(store, stream, number) })
	default:
		app.repeat(app.account.Rate, func(number int) error { return app.publish(stream, number) })
	}
	return nil
}

func uniqueText(stream Stream, number int) string {
	return fmt.Sprintf("%s-%d-%d", stream.Name, os.Getpid(), number)
}

// publish does not wait. During an outage, the library buffers the messages until it has reconnected.
func (app *App) publish(stream Stream, number int) error {
	text := uniqueText(stream, number)
	message := nats.NewMsg(fmt.Sprintf("%s.%d", strings.ToLower(stream.Name), number%2))
	message.Data = []byte(text)
	message.Header.Set("Tenant", fmt.Sprintf("tenant%d", number%3))
	if app.account.HasMessageIDs {
		message.Header.Set(nats.MsgIdHdr, text)
	}
	_, err := app.jetStream.PublishMsgAsync(message)
	return err
}

func writeKey(bucket nats.KeyValue, stream Stream, number int) error {
	text := uniqueText(stream, number)
	key := fmt.Sprintf("key%d", number%stream.Keys)
	if stream.HasColdKeys && number%4 == 0 {
		key = text
	}
	if number%14 == 13 {
		return bucket.Delete(key)
	}
	_, err := bucket.PutString(key, text)
	return err
}

// writeObject replaces the object "latest", adds other objects, and deletes a third of those.
func writeObject(store nats.ObjectStore, stream Stream, number int) error {
	if number%6 == 5 {
		return store.Delete(uniqueText(stream, number-2))
	}
	text := uniqueText(stream, number)
	name := "latest"
	if number%2 == 1 {
		name = text
	}
	if _, err := store.PutString(name, strings.Repeat(text, 50)); err != nil {
		return err
	}
	// Each read creates and deletes an ordered consumer.
	_, err := store.GetString(name)
	return err
}
