#!/bin/sh
# Generates Go code from the public protos, and builds and vets the three programs.
set -eu
export GOBIN="$PWD/bin"
# The tools listed in `go.mod` are the two protoc plugins.
go install tool
# The `go_package` of the protos puts the code into the folder conclave/v1 of this module.
PATH="$GOBIN:$PATH" protoc -I ../../../proto --go_out=. --go-grpc_out=. ../../../proto/conclave/v1/*.proto
go build .
go build -o exactly-once exactly_once.go resume.go
go build -o pool-worker pool_worker.go pool.go resume.go
go vet .
go vet exactly_once.go resume.go
go vet pool_worker.go pool.go resume.go
