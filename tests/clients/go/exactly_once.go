//go:build ignore

// Example Conclave worker whose effects happen exactly once, although a queue may deliver a job several times.
//
// The worker acknowledges a job, stores the result and sends the next item in one commit. The commit fails if the
// worker has lost the job's lease, so only one delivery of each job has an effect. Effects outside the room, such as an
// email, are not part of the commit and can happen more than once.
//
//	sh fetch.sh && sh build.sh
//	export CONCLAVE_ADDRESS=… CONCLAVE_TOKEN=…      # as `cargo xtask dev` prints them
//	./exactly-once new-room
//
// The first line keeps this file out of the package of main.go, which has its own main function. If you copy this file
// and resume.go to a new folder, remove that line.
package main

import (
	"crypto/rand"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	pb "first-steps/conclave/v1"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"
)

const (
	jobs = 10
	// Time that one receive waits for a job. It must be shorter than the call timeout of ask.
	receiveWait = 5 * time.Second
)

// worker squares the numbers in the queue "jobs". It stores each square under "results/" and sends it to "squares".
type worker struct {
	connection *grpc.ClientConn
	room, name string
	lease      time.Duration
}

// receive waits for a job and leases it.
func (w worker) receive() (*pb.Delivery, error) {
	for {
		response, err := ask(pb.NewQueueServiceClient(w.connection).ReceiveItems, &pb.ReceiveItemsRequest{
			Parent:    w.room + "/queues/jobs",
			Consumer:  w.name,
			Lease:     durationpb.New(w.lease),
			Wait:      durationpb.New(receiveWait),
			RequestId: rand.Text(),
		})
		if err != nil {
			return nil, err
		}
		if len(response.Deliveries) > 0 {
			return response.Deliveries[0], nil
		}
	}
}

// process computes and commits the job's result. It returns false if the lease was lost and the result is discarded.
func (w worker) process(job *pb.Delivery) (bool, error) {
	number, err := strconv.Atoi(string(job.Body))
	if err != nil {
		return false, err
	}
	result := []byte(strconv.Itoa(number * number))
	ack := &pb.AckDeliveriesRequest{Parent: "queues/jobs", Deliveries: []*pb.DeliveryId{job.Id}}
	put := &pb.PutEntryRequest{Name: fmt.Sprintf("state/results/%d", job.Id.Item), Value: result}
	send := &pb.SendItemsRequest{Parent: "queues/squares", Items: []*pb.NewItem{{Body: result}}}
	writes := []*pb.CommitWrite{
		{Kind: &pb.CommitWrite_AckDeliveries{AckDeliveries: ack}},
		{Kind: &pb.CommitWrite_PutEntry{PutEntry: put}},
		{Kind: &pb.CommitWrite_SendItems{SendItems: send}},
	}
	// After a transient error or an unknown outcome, ask sends the same request with the same id again. If the commit
	// was already applied, the cluster returns the original response.
	request := &pb.CommitRequest{Parent: w.room, Writes: writes, RequestId: rand.Text()}
	_, err = ask(pb.NewRoomServiceClient(w.connection).Commit, request)
	if reasonOf(err) == "CONDITION_FAILED" {
		// The commit changed nothing. Another delivery of the job produces the result.
		return false, nil
	}
	return err == nil, err
}

func createRoomWithJobs(connection *grpc.ClientConn, room string) {
	must(ask(pb.NewRoomServiceClient(connection).CreateRoom, &pb.CreateRoomRequest{Name: room, RequestId: rand.Text()}))
	send := &pb.SendItemsRequest{Parent: room + "/queues/jobs", RequestId: rand.Text()}
	for number := 1; number <= jobs; number++ {
		send.Items = append(send.Items, &pb.NewItem{Body: []byte(strconv.Itoa(number))})
	}
	must(ask(pb.NewQueueServiceClient(connection).SendItems, send))
}

func main() {
	room := "rooms/" + os.Args[1]
	connection := must(connect(os.Getenv("CONCLAVE_ADDRESS"), os.Getenv("CONCLAVE_TOKEN")))
	createRoomWithJobs(connection, room)
	// The slow worker receives the first job and stalls until its lease has expired.
	slow := worker{connection: connection, room: room, name: "slow", lease: time.Second}
	stalledJob := must(slow.receive())
	// The fast worker processes all jobs. One of its receives returns the redelivery of the first job.
	fast := worker{connection: connection, room: room, name: "fast", lease: 30 * time.Second}
	committed := 0
	for committed < jobs {
		if must(fast.process(must(fast.receive()))) {
			committed++
		}
	}
	// The slow worker continues, and the cluster refuses its commit.
	isLateCommitApplied := must(slow.process(stalledJob))
	fmt.Printf(`{"committed": %d, "late_commit_applied": %t}`+"\n", committed, isLateCommitApplied)
}

// must exits the program if err is not nil.
func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
