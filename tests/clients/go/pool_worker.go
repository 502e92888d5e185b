//go:build ignore

// Example Conclave worker for the queue "refunds" of many rooms. Each job reserves money in a step, waits up to three
// days for the signal "approval" without holding a worker, and then commits the verdict.
//
//	sh fetch.sh && sh build.sh
//	export CONCLAVE_ADDRESS=… CONCLAVE_TOKEN=…      # as `cargo xtask dev` prints them
//	./pool-worker 'shop-*'
//
// The first line keeps this file out of the package of main.go, which has its own main function. If you copy this file,
// pool.go and resume.go to a new folder, remove those lines.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	pb "first-steps/conclave/v1"
)

// Time that the imagined bank takes for a reservation.
const bankDelay = 3 * time.Second

func refund(ctx context.Context, j job) (*pb.JobValue, []*pb.CommitWrite, error) {
	reservation, err := j.step(ctx, "reserve", func() (*pb.JobValue, error) { return reserve(ctx, j.key()) })
	if err != nil {
		return nil, nil, err
	}
	verdict, err := j.waitFor("approval", 72*time.Hour)
	if errors.Is(err, errTimedOut) {
		verdict = text("no")
	} else if err != nil {
		return nil, nil, err
	}
	put := &pb.PutEntryRequest{Name: "state/verdicts/" + string(reservation.Data), Value: verdict.GetData()}
	return verdict, []*pb.CommitWrite{{Kind: &pb.CommitWrite_PutEntry{PutEntry: put}}}, nil
}

// reserve stands for a call of another service. A crash during a step repeats the step, so that service needs the key.
func reserve(ctx context.Context, key string) (*pb.JobValue, error) {
	reservation := rand.Text()
	fmt.Println("reserved", key, reservation)
	select {
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case <-time.After(bankDelay):
		return text(reservation), nil
	}
}

func text(value string) *pb.JobValue {
	return &pb.JobValue{Data: []byte(value), ContentType: "text/plain; charset=utf-8"}
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	connection := must(connect(os.Getenv("CONCLAVE_ADDRESS"), os.Getenv("CONCLAVE_TOKEN")))
	refunds := &pool{
		connection: connection, queue: "refunds", rooms: os.Args[1], consumer: rand.Text(), handler: refund,
	}
	if err := refunds.work(ctx); err != nil {
		log.Fatal(err)
	}
}

// must exits the program if err is not nil.
func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
