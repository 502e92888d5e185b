package main

// Recovers from the loss of a connection, a host or a gateway: a hand-written implementation of docs/resume.md.
//
// ask retries a call, and follow resumes an event stream. A Session does both for many concurrent requests and keeps
// their order.

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"iter"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	pb "first-steps/conclave/v1"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"
)

// Status codes of transient failures. Any other code means the request was rejected, and retrying does not help.
var lost = []codes.Code{codes.Unavailable, codes.DeadlineExceeded, codes.Canceled, codes.Internal, codes.Unknown}

const (
	// Call timeout: longer than the ten seconds that the gateway spends looking for a new leader.
	answeredWithin = 12 * time.Second
	pingAfter      = 15 * time.Second
	silentFor      = 45 * time.Second
	// Capacity of the outgoing channel: more than the maximum number of unanswered frames in a session.
	framesInLine = 2048
	// Capacity of an event channel: more than a queue consumer receives without acknowledging. A full channel would also
	// block replies.
	eventsInLine = 1024
)

// giveUpAfter is the time limit for retries.
var giveUpAfter = time.Duration(must(strconv.Atoi(cmp.Or(os.Getenv("CONCLAVE_RETRY_SECONDS"), "30")))) * time.Second

// patience is the backoff state for the retries since the cluster last responded.
type patience struct {
	pause time.Duration
	until time.Time
}

func newPatience() *patience {
	patience := new(patience)
	patience.restart()
	return patience
}

func (p *patience) restart() {
	p.pause, p.until = 50*time.Millisecond, time.Now().Add(giveUpAfter)
}

// wait sleeps before the next attempt. It returns the error if it is not transient or the retry deadline has passed.
func (p *patience) wait(err error) error {
	if !slices.Contains(lost, status.Code(err)) || time.Now().After(p.until) {
		return err
	}
	// Add jitter, because other clients were disconnected at the same time.
	time.Sleep(time.Duration(float64(p.pause) * (0.5 + rand.Float64())))
	p.pause = min(2*p.pause, time.Second)
	return nil
}

// token is the bearer token sent with every call.
type token string

func (t token) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + string(t)}, nil
}

func (token) RequireTransportSecurity() bool { return false }

// tlsCredentials reads the files that the CONCLAVE_TLS_ variables name. Without a CA file, Go trusts the system's CAs.
// Only some gateways ask for a client certificate.
func tlsCredentials() credentials.TransportCredentials {
	config := new(tls.Config)
	if ca := os.Getenv("CONCLAVE_TLS_CA"); ca != "" {
		config.RootCAs = x509.NewCertPool()
		config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(ca)))
	}
	if cert := os.Getenv("CONCLAVE_TLS_CERT"); cert != "" {
		config.Certificates = []tls.Certificate{must(tls.LoadX509KeyPair(cert, os.Getenv("CONCLAVE_TLS_KEY")))}
	}
	return credentials.NewTLS(config)
}

func connect(address, participant string) (*grpc.ClientConn, error) {
	target, security := strings.TrimPrefix(address, "http://"), insecure.NewCredentials()
	if rest, isTLS := strings.CutPrefix(address, "https://"); isTLS {
		target, security = rest, tlsCredentials()
	}
	// gRPC reconnects automatically, but by default waits up to two minutes between attempts.
	pauses := backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second}
	// If a gateway's machine fails, its connections stay open. Keepalive pings detect the failure.
	pings := keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}
	return grpc.NewClient(
		target,
		grpc.WithTransportCredentials(security),
		grpc.WithPerRPCCredentials(token(participant)),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: pauses, MinConnectTimeout: 5 * time.Second}),
		grpc.WithKeepaliveParams(pings),
	)
}

// ask retries a call until it is answered. The cluster deduplicates retried writes by their request id.
func ask[Request, Answer any](
	method func(context.Context, Request, ...grpc.CallOption) (Answer, error), request Request,
) (Answer, error) {
	patience := newPatience()
	for {
		ctx, cancel := context.WithTimeout(context.Background(), answeredWithin)
		answer, err := method(ctx, request)
		cancel()
		if err == nil {
			return answer, nil
		}
		if err := patience.wait(err); err != nil {
			return answer, err
		}
	}
}

// reasonOf returns the error's reason as docs/errors.md lists it, or "" if err is nil or does not come from Conclave.
func reasonOf(err error) string {
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok && info.Domain == "conclave" {
			return info.Reason
		}
	}
	return ""
}

// historyGap reports events that the room deleted before the reader got them. To skip them, follow again after
// ToRevision.
type historyGap struct{ *pb.Gap }

func (gap historyGap) Error() string { return gap.GRPCStatus().Message() }

// GRPCStatus gives the error a code that is not retried.
func (gap historyGap) GRPCStatus() *status.Status {
	return status.Newf(codes.OutOfRange, "events between revisions %d and %d are lost", gap.FromRevision, gap.ToRevision)
}

// follow yields the messages of a room after a revision, each once and in order. A gap ends it with an error.
func follow(messages pb.MessagingServiceClient, room string, after uint64) iter.Seq2[*pb.Event, error] {
	return func(yield func(*pb.Event, error) bool) {
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		patience := newPatience()
		for {
			stream, err := messages.FollowMessages(ctx, &pb.FollowMessagesRequest{Parent: room, AfterRevision: after})
			for err == nil {
				var element *pb.FollowMessagesResponse
				if element, err = stream.Recv(); err != nil {
					break
				}
				patience.restart()
				if gap := element.GetGap(); gap != nil {
					yield(nil, historyGap{gap})
					return
				}
				for _, event := range element.GetEventBatch().GetEvents() {
					if !yield(event, nil) {
						return
					}
				}
				after = max(after, element.Revision)
			}
			if err := patience.wait(err); err != nil {
				yield(nil, err)
				return
			}
		}
	}
}

// Session sends durable frames in order and subscribes to resources, reconnecting when a stream fails.
type Session struct {
	sessions pb.SessionServiceClient
	room     string
	// Receives the error that ends the session: the session was rejected or could not be resumed.
	ended chan error

	mutex       sync.Mutex
	resumeToken []byte
	// Last sequence number assigned to a frame, and last sequence number written to a stream.
	sequence, sent uint64
	// Frames without a reply, by sequence.
	unanswered []waiting
	// Subscriptions, numbered from 1.
	subscriptions []subscription
	// Outgoing frames of the current stream; nil while disconnected.
	outgoing chan *pb.ClientFrame
	streams  int
}

type waiting struct {
	frame *pb.ClientFrame
	reply chan *pb.ServerFrame
}

type subscription struct {
	request *pb.Subscribe
	events  chan *pb.Event
}

func openSession(connection *grpc.ClientConn, room string) *Session {
	session := &Session{sessions: pb.NewSessionServiceClient(connection), room: room, ended: make(chan error, 1)}
	go session.run()
	return session
}

// Send sends a durable frame and returns a channel that receives the reply.
func (s *Session) Send(frame *pb.ClientFrame) <-chan *pb.ServerFrame {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.sequence++
	frame.Sequence = s.sequence
	reply := make(chan *pb.ServerFrame, 1)
	s.unanswered = append(s.unanswered, waiting{frame, reply})
	s.put(frame)
	return reply
}

// Follow subscribes to a resource and returns a channel of its events.
func (s *Session) Follow(resource string) <-chan *pb.Event {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	followed := subscription{&pb.Subscribe{Resource: resource}, make(chan *pb.Event, eventsInLine)}
	s.subscriptions = append(s.subscriptions, followed)
	s.subscribe(len(s.subscriptions), followed)
	return followed.events
}

func (s *Session) subscribe(number int, followed subscription) {
	// Copy the request, because its revision may advance while the frame is being sent.
	request := &pb.Subscribe{Resource: followed.request.Resource, AfterRevision: followed.request.AfterRevision}
	s.put(&pb.ClientFrame{Subscription: uint64(number), Body: &pb.ClientFrame_Subscribe{Subscribe: request}})
}

func (s *Session) put(frame *pb.ClientFrame) {
	if s.outgoing == nil {
		return
	}
	s.sent = max(s.sent, frame.Sequence)
	// Acknowledge all replies before the first unanswered frame, so that the cluster can discard them.
	acknowledged := s.sequence
	if len(s.unanswered) > 0 {
		acknowledged = s.unanswered[0].frame.Sequence - 1
	}
	s.outgoing <- &pb.ClientFrame{
		Sequence: frame.Sequence, Acknowledged: acknowledged, Subscription: frame.Subscription, Body: frame.Body,
	}
}

func (s *Session) run() {
	patience := newPatience()
	for {
		ctx, cancel := context.WithCancel(context.Background())
		err := s.serve(ctx, cancel, patience)
		cancel()
		s.mutex.Lock()
		s.outgoing = nil
		s.mutex.Unlock()
		if err := patience.wait(err); err != nil {
			s.ended <- err
			return
		}
	}
}

// serve opens a stream and reads it to its end.
func (s *Session) serve(ctx context.Context, cancel context.CancelFunc, patience *patience) error {
	stream, err := s.sessions.Connect(ctx)
	if err != nil {
		return err
	}
	silence := time.AfterFunc(silentFor, cancel)
	defer silence.Stop()
	if err := stream.Send(&pb.ClientFrame{Body: &pb.ClientFrame_Hello{Hello: s.hello()}}); err != nil {
		// Recv returns the actual error of the stream.
		_, err = stream.Recv()
		return err
	}
	// Wait for the new resume token first: any further frame on this stream invalidates the old token.
	welcome, err := stream.Recv()
	if err != nil {
		return err
	}
	outgoing := make(chan *pb.ClientFrame, framesInLine)
	go write(ctx, stream, outgoing)
	s.begin(welcome, outgoing)
	for {
		frame, err := stream.Recv()
		if err != nil {
			return err
		}
		silence.Reset(silentFor)
		patience.restart()
		if err := s.take(frame); err != nil {
			return err
		}
	}
}

func (s *Session) hello() *pb.Hello {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	unanswered := len(s.unanswered) > 0 && s.unanswered[0].frame.Sequence <= s.sent
	return &pb.Hello{Room: s.room, ResumeToken: s.resumeToken, SentSequence: s.sent, Unanswered: unanswered}
}

// begin resends the subscriptions and unanswered frames on a new stream.
func (s *Session) begin(welcome *pb.ServerFrame, outgoing chan *pb.ClientFrame) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.resumeToken = welcome.GetWelcome().GetResumeToken()
	s.outgoing = outgoing
	s.streams++
	for index, followed := range s.subscriptions {
		s.subscribe(index+1, followed)
	}
	for _, waiting := range s.unanswered {
		s.put(waiting.frame)
	}
}

func (s *Session) take(frame *pb.ServerFrame) error {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	switch {
	case frame.GetWelcome() != nil:
		s.resumeToken = frame.GetWelcome().ResumeToken
	case frame.ReplyTo > 0:
		answered := func(waiting waiting) bool { return waiting.frame.Sequence == frame.ReplyTo }
		index := slices.IndexFunc(s.unanswered, answered)
		s.unanswered[index].reply <- frame
		s.unanswered = slices.Delete(s.unanswered, index, index+1)
	case frame.GetStatus() != nil:
		return status.Error(codes.Aborted, "a subscription has ended: "+frame.GetStatus().Message)
	case frame.GetGap() != nil:
		return historyGap{frame.GetGap()}
	case frame.Subscription > 0:
		followed := s.subscriptions[frame.Subscription-1]
		for _, event := range frame.GetEventBatch().GetEvents() {
			followed.events <- event
		}
		followed.request.AfterRevision = max(followed.request.AfterRevision, frame.Revision)
	}
	return nil
}

// write sends outgoing frames, or a ping when idle. The reply to the ping shows that the server is still alive.
func write(ctx context.Context, stream pb.SessionService_ConnectClient, outgoing <-chan *pb.ClientFrame) {
	for {
		frame := &pb.ClientFrame{Body: &pb.ClientFrame_Ping{Ping: &pb.Ping{}}}
		select {
		case <-ctx.Done():
			return
		case frame = <-outgoing:
		case <-time.After(pingAfter):
		}
		if stream.Send(frame) != nil {
			// The goroutine that reads the stream gets the error from Recv.
			return
		}
	}
}

// reply waits for the answer to a frame.
func reply(answer <-chan *pb.ServerFrame) (*pb.ServerFrame, error) {
	frame := <-answer
	if refused := frame.GetStatus(); refused != nil {
		return nil, errors.New(refused.Message)
	}
	return frame, nil
}
