// The part of case.json that the application reads. account.py explains the fields.

package main

import (
	"encoding/json"
	"os"
	"strings"

	"github.com/nats-io/nats.go"
)

type Account struct {
	Rate          float64  `json:"rate"`
	HasMessageIDs bool     `json:"has_message_ids"`
	Shutdown      string   `json:"shutdown"`
	Streams       []Stream `json:"streams"`
}

type Stream struct {
	Name           string            `json:"name"`
	Kind           string            `json:"kind"`
	Config         nats.StreamConfig `json:"config"`
	Consumers      []Consumer        `json:"consumers"`
	IsCreatedByApp bool              `json:"is_created_by_app"`
	IsQuiet        bool              `json:"is_quiet"`
	Keys           int               `json:"keys"`
	HasColdKeys    bool              `json:"has_cold_keys"`
}

type Consumer struct {
	Name               string              `json:"name"`
	Mode               string              `json:"mode"`
	Config             nats.ConsumerConfig `json:"config"`
	Rate               float64             `json:"rate"`
	IsCreatedByApp     bool                `json:"is_created_by_app"`
	IsCreatedByLibrary bool                `json:"is_created_by_library"`
}

func (stream Stream) bucket() string {
	_, bucket, _ := strings.Cut(stream.Name, "_")
	return bucket
}

func readAccount(path string) (Account, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return Account{}, err
	}
	var file struct {
		Account Account `json:"account"`
	}
	err = json.Unmarshal(text, &file)
	return file.Account, err
}
