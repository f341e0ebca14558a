# The streams and consumers of the shop, as resources of NACK.
apiVersion: jetstream.nats.io/v1beta2
kind: Stream
metadata:
  name: orders
spec:
  name: ORDERS
  subjects: ["orders.*"]
  storage: file
  replicas: 3
  maxBytes: 5368709120
---
apiVersion: jetstream.nats.io/v1beta2
kind: Stream
metadata:
  name: shipments
spec:
  name: SHIPMENTS
  subjects: ["shipments.*"]
  storage: file
  replicas: 3
  maxAge: 720h
---
apiVersion: jetstream.nats.io/v1beta2
kind: Consumer
metadata:
  name: shipping
spec:
  streamName: ORDERS
  durableName: shipping
  ackPolicy: explicit
  ackWait: 10s
