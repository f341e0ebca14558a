// Records the processed messages in the format that records.py reads.

package main

import (
	"encoding/json"
	"hash/crc32"
	"log"
	"os"
	"time"
)

type DeliveryLog struct {
	file *os.File
}

func openDeliveryLog(path string) (*DeliveryLog, error) {
	file, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	return &DeliveryLog{file}, nil
}

// record ends the application after an error, because a missing line would count as harm.
func (deliveries *DeliveryLog) record(stream Stream, consumer Consumer, sequence uint64, payload []byte) {
	seconds := float64(time.Now().UnixMicro()) / 1e6
	entry := []any{stream.Name, consumer.Name, seconds, sequence, crc32.ChecksumIEEE(payload)}
	if err := json.NewEncoder(deliveries.file).Encode(entry); err != nil {
		log.Fatal(err)
	}
}
