//go:build ignore

package main

// Runs the jobs of a pool, with steps and waits: a hand-written implementation of those sections of docs/resume.md.

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log"
	"strings"
	"sync"
	"time"

	pb "first-steps/conclave/v1"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"
)

const (
	// Number of jobs that run at once.
	window = 16
	lease  = 30 * time.Second
	// Limit of the server for the reason of a nack.
	maxReasonBytes = 256
)

var (
	// A handler must return errParked as soon as a wait does. It runs again from its top when the wait has ended.
	errParked    = errors.New("the job is parked")
	errTimedOut  = errors.New("no signal came in time")
	errLeaseLost = errors.New("the job has lost its lease")
)

// A handler returns the job's result, and the writes to commit with it. Its context ends with the lease.
type handler func(context.Context, job) (*pb.JobValue, []*pb.CommitWrite, error)

type pool struct {
	connection      *grpc.ClientConn
	queue, consumer string
	// A room's name, or the start of names followed by *.
	rooms   string
	handler handler
	// The deliveries that have started and are not settled.
	running sync.Map
	jobs    sync.WaitGroup
}

type deliveryKey struct {
	roomUID string
	item    uint64
	attempt uint32
}

// work runs jobs until ctx ends. It then finishes the running jobs, and hands back the others.
func (p *pool) work(ctx context.Context) error {
	patience := newPatience()
	for {
		err := p.consume(ctx, &pb.ConsumePoolRequest{Window: window, Lease: durationpb.New(lease)}, patience, p.start)
		if ctx.Err() != nil {
			break
		}
		if err := patience.wait(err); err != nil {
			p.jobs.Wait()
			return err
		}
	}
	p.jobs.Wait()
	// The server may have leased items that the stream no longer brought.
	ctx, cancel := context.WithTimeout(context.Background(), answeredWithin)
	defer cancel()
	if err := p.consume(ctx, &pb.ConsumePoolRequest{HeldOnly: true}, patience, job.release); err != io.EOF {
		return err
	}
	return nil
}

// consume reads one stream to its end. All streams use the same consumer name, so no held delivery is lost.
func (p *pool) consume(ctx context.Context, request *pb.ConsumePoolRequest, patience *patience, take func(job)) error {
	request.Name, request.Rooms, request.Consumer = "pools/"+p.queue, p.rooms, p.consumer
	stream, err := pb.NewPoolServiceClient(p.connection).ConsumePool(ctx, request)
	if err != nil {
		return err
	}
	for {
		response, err := stream.Recv()
		if err != nil {
			return err
		}
		patience.restart()
		for _, delivery := range response.Deliveries {
			take(job{delivery, p.queue, p.connection})
		}
	}
}

// start ignores a delivery that is running already: held deliveries come again after a reconnect or a change of leader.
func (p *pool) start(j job) {
	key := deliveryKey{j.RoomUid, j.Delivery.Id.Item, j.Delivery.Id.Attempt}
	if _, isRunning := p.running.LoadOrStore(key, nil); isRunning {
		return
	}
	p.jobs.Go(func() {
		defer p.running.Delete(key)
		if err := j.run(p.handler); err != nil {
			// The queue delivers an item again unless it was settled.
			log.Printf("job %s: %v", j.key(), err)
		}
	})
}

// job is one delivery of an item.
type job struct {
	*pb.PoolDelivery
	queue      string
	connection *grpc.ClientConn
}

// key is the same in all attempts, and in a copy of the room. Pass it to other services as their idempotency key.
func (j job) key() string {
	return fmt.Sprintf("%s/%s/%d", cmp.Or(j.Delivery.OriginRoomUid, j.RoomUid), j.queue, j.Delivery.Id.Item)
}

func (j job) name() string {
	return fmt.Sprintf("rooms/%s/jobs/%s-%d", j.Room, j.queue, j.Delivery.Id.Item)
}

func (j job) queueName() string { return fmt.Sprintf("rooms/%s/queues/%s", j.Room, j.queue) }

func (j job) ids() []*pb.DeliveryId { return []*pb.DeliveryId{j.Delivery.Id} }

func (j job) run(handle handler) error {
	// A repeated delivery can arrive just after its job has ended. The renewal then fails.
	if err := j.renew(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	go func() { cancel(j.keepLease(ctx)) }()
	result, writes, err := handle(ctx, j)
	switch {
	case errors.Is(err, errParked):
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err == nil:
		err = j.commit(result, writes)
	}
	if err != nil {
		return errors.Join(err, j.nack(err))
	}
	return nil
}

// keepLease renews the lease until ctx ends or the lease is lost, as by a cancellation of the job.
func (j job) keepLease(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(lease / 3):
		}
		if err := j.renew(); err != nil {
			return err
		}
	}
}

func (j job) renew() error {
	response, err := ask(pb.NewQueueServiceClient(j.connection).ExtendLeases, &pb.ExtendLeasesRequest{
		Parent: j.queueName(), Deliveries: j.ids(), Lease: durationpb.New(lease), RequestId: rand.Text(),
	})
	if err == nil && response.Results[0] != pb.AckDeliveriesResponse_RESULT_ACKED {
		return errLeaseLost
	}
	return err
}

// step returns the stored result of that name, or else calls work and stores its result.
func (j job) step(ctx context.Context, name string, work func() (*pb.JobValue, error)) (*pb.JobValue, error) {
	jobs := pb.NewJobServiceClient(j.connection)
	stored, err := ask(jobs.GetJobStep, &pb.GetJobStepRequest{Name: j.name(), Step: name})
	if err != nil || stored.Result != nil {
		return stored.GetResult(), err
	}
	if err := context.Cause(ctx); err != nil {
		return nil, err
	}
	result, err := work()
	// Work that was cut off may return half of its result without an error.
	if err := cmp.Or(err, context.Cause(ctx)); err != nil {
		return nil, err
	}
	_, err = ask(jobs.UpdateJob, &pb.UpdateJobRequest{
		Name: j.name(), Attempt: j.Delivery.Id.Attempt, Step: name, Result: result, RequestId: rand.Text(),
	})
	return result, err
}

// waitFor returns the value of a signal, or errTimedOut. If neither has come yet, it parks the job.
func (j job) waitFor(signal string, timeout time.Duration) (*pb.JobValue, error) {
	jobs, attempt := pb.NewJobServiceClient(j.connection), j.Delivery.Id.Attempt
	begun, err := ask(jobs.BeginJobWait, &pb.BeginJobWaitRequest{
		Name: j.name(), Attempt: attempt, Step: signal, Signal: signal, Timeout: durationpb.New(timeout),
		RequestId: rand.Text(),
	})
	if err != nil {
		return nil, err
	}
	if begun.StepNumber == 0 {
		request := &pb.ParkJobRequest{Name: j.name(), Attempt: attempt, Steps: []string{signal}, RequestId: rand.Text()}
		// The server does not park the job if the signal has come meanwhile.
		if response, err := ask(jobs.ParkJob, request); err != nil || response.Parked {
			return nil, cmp.Or(err, errParked)
		}
	}
	ended, err := ask(jobs.GetJobStep, &pb.GetJobStepRequest{Name: j.name(), Step: signal})
	switch {
	case err != nil:
		return nil, err
	case ended.Step.GetState() == pb.JobStep_STATE_TIMED_OUT:
		return nil, errTimedOut
	case ended.Step.GetState() != pb.JobStep_STATE_COMPLETE:
		// The wait has gone with its job.
		return nil, errLeaseLost
	}
	return ended.Result, nil
}

// commit applies the writes, stores the result and acknowledges the job. Without the lease, it does none of these.
func (j job) commit(result *pb.JobValue, writes []*pb.CommitWrite) error {
	if j.Delivery.KeepsResult && result != nil {
		update := &pb.UpdateJobRequest{Name: j.name(), Attempt: j.Delivery.Id.Attempt, Result: result}
		writes = append(writes, &pb.CommitWrite{Kind: &pb.CommitWrite_UpdateJob{UpdateJob: update}})
	}
	ack := &pb.AckDeliveriesRequest{Parent: j.queueName(), Deliveries: j.ids()}
	writes = append(writes, &pb.CommitWrite{Kind: &pb.CommitWrite_AckDeliveries{AckDeliveries: ack}})
	request := &pb.CommitRequest{Parent: "rooms/" + j.Room, Writes: writes, RequestId: rand.Text()}
	_, err := ask(pb.NewRoomServiceClient(j.connection).Commit, request)
	return err
}

// nack fails the attempt. The pause doubles with each failure, and a wake is no failure.
func (j job) nack(cause error) error {
	reason, tries := cause.Error(), j.Delivery.Id.Attempt-j.Delivery.UncountedAttempts
	_, err := ask(pb.NewQueueServiceClient(j.connection).NackDeliveries, &pb.NackDeliveriesRequest{
		Parent:       j.queueName(),
		Deliveries:   j.ids(),
		Reason:       strings.ToValidUTF8(reason[:min(len(reason), maxReasonBytes)], ""),
		DefaultDelay: durationpb.New(time.Second << min(tries-1, 15)),
		RequestId:    rand.Text(),
	})
	return err
}

// release hands back a delivery that has not started, without using an attempt.
func (j job) release() {
	request := &pb.NackDeliveriesRequest{
		Parent: j.queueName(), Deliveries: j.ids(), Release: true, RequestId: rand.Text(),
	}
	if _, err := ask(pb.NewQueueServiceClient(j.connection).NackDeliveries, request); err != nil {
		log.Printf("job %s returns when its lease ends: %v", j.key(), err)
	}
}
