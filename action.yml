# The GitHub action that starts a cluster. GitHub looks for it at the top of the repository.
name: JetStream cluster
description: Start NATS servers with JetStream for the tests of a job
branding:
  icon: life-buoy
  color: blue
inputs:
  nodes:
    description: Number of servers
    default: "3"
  server-version:
    description: Version of nats-server, such as 2.14.6; by default the newest one that Lifeboat knows
outputs:
  url:
    description: Address of the first server, with user and password
  urls:
    description: Addresses of all servers, separated by commas
  user:
    description: User with full access to JetStream
  password:
    description: Password of the user
  system-user:
    description: User of the system account
  system-password:
    description: Password of the user of the system account
runs:
  using: node24
  main: .github/action/cluster.js
  post: .github/action/cluster.js
