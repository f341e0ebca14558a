module shop

go 1.27

require (
	github.com/nats-io/nats.go v1.56.0
	lifeboat v0.0.0
)

replace lifeboat => ../../../clients/go
