apiVersion: v2
name: servers
description: NATS for the tests of Lifeboat. It starts and stops within seconds.
version: 1.0.0
