import static java.util.concurrent.TimeUnit.SECONDS;

import conclave.v1.EventOuterClass.Event;
import conclave.v1.Session.Hello;
import conclave.v1.Session.Ping;
import conclave.v1.Session.Subscribe;
import conclave.v1.SessionServiceGrpc;
import conclave.v1.SessionServiceOuterClass.ClientFrame;
import conclave.v1.SessionServiceOuterClass.ServerFrame;
import com.google.protobuf.ByteString;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.grpc.stub.StreamObserver;
import java.util.ArrayList;
import java.util.List;
import java.util.TreeMap;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeoutException;

/**
 * Sends durable frames in order and subscribes to resources, reconnecting when a stream fails. This is a hand-written
 * implementation of docs/resume.md.
 */
final class Session {
  private static final int PING_EVERY_SECONDS = 15;
  /** Number of unanswered pings after which the stream is considered lost. */
  private static final int SILENT_PINGS = 3;

  private record Waiting(ClientFrame frame, CompletableFuture<ServerFrame> reply) {}

  private static final class Subscription {
    final String resource;
    final BlockingQueue<Event> events = new LinkedBlockingQueue<>();
    long afterRevision;

    Subscription(String resource) {
      this.resource = resource;
    }
  }

  private final Cluster cluster;
  private final String room;
  private ByteString resumeToken = ByteString.EMPTY;
  /** Last sequence number assigned to a frame, and last sequence number written to a stream. */
  private long sequence;
  private long sent;
  /** Frames that have no reply yet, each with its waiting caller, by sequence number. */
  private final TreeMap<Long, Waiting> unanswered = new TreeMap<>();
  /** Subscriptions, numbered from 1. */
  private final List<Subscription> subscriptions = new ArrayList<>();
  /** The current stream, set once its welcome frame has arrived. */
  private StreamObserver<ClientFrame> outgoing;
  private int streams;

  /** Completes only with an error: the session was rejected or could not be resumed. */
  final CompletableFuture<Void> running = new CompletableFuture<>();

  Session(Cluster cluster, String room) {
    this.cluster = cluster;
    this.room = room;
    Thread thread = new Thread(this::run, "session");
    thread.setDaemon(true);
    thread.start();
  }

  /** Sends a durable frame, and returns its reply. */
  synchronized CompletableFuture<ServerFrame> send(ClientFrame.Builder body) {
    sequence += 1;
    Waiting waiting = new Waiting(body.setSequence(sequence).build(), new CompletableFuture<>());
    unanswered.put(sequence, waiting);
    put(waiting.frame);
    return waiting.reply;
  }

  /** Subscribes to a resource and returns its events. */
  synchronized BlockingQueue<Event> follow(String resource) {
    Subscription subscription = new Subscription(resource);
    subscriptions.add(subscription);
    subscribe(subscriptions.size());
    return subscription.events;
  }

  synchronized int streams() {
    return streams;
  }

  private void subscribe(int number) {
    Subscription subscription = subscriptions.get(number - 1);
    var subscribe =
        Subscribe.newBuilder().setResource(subscription.resource).setAfterRevision(subscription.afterRevision);
    put(ClientFrame.newBuilder().setSubscription(number).setSubscribe(subscribe).build());
  }

  private synchronized void put(ClientFrame frame) {
    if (outgoing == null) {
      return;
    }
    sent = Math.max(sent, frame.getSequence());
    // Acknowledge all replies before the first unanswered frame, so that the cluster can discard them.
    long acknowledged = unanswered.isEmpty() ? sequence : unanswered.firstKey() - 1;
    outgoing.onNext(frame.toBuilder().setAcknowledged(acknowledged).build());
  }

  private void run() {
    Patience patience = new Patience(cluster.channel);
    try {
      while (true) {
        Stream stream = new Stream(patience);
        StatusRuntimeException lost = stream.untilEnd();
        synchronized (this) {
          outgoing = null;
          // Cancelling has no effect if the stream has already ended.
          stream.toCluster.onError(Status.CANCELLED.asException());
        }
        patience.await(lost);
      }
    } catch (RuntimeException | InterruptedException | ExecutionException refused) {
      running.completeExceptionally(refused);
    }
  }

  private synchronized Hello hello() {
    return Hello.newBuilder()
        .setRoom(room)
        .setResumeToken(resumeToken)
        .setSentSequence(sent)
        .setUnanswered(!unanswered.isEmpty() && unanswered.firstKey() <= sent)
        .build();
  }

  private synchronized void take(ServerFrame frame, StreamObserver<ClientFrame> stream) {
    if (frame.hasWelcome()) {
      resumeToken = frame.getWelcome().getResumeToken();
      if (outgoing == null) {
        outgoing = stream;
        streams += 1;
        repeat();
      }
    } else if (frame.getReplyTo() > 0) {
      CompletableFuture<ServerFrame> reply = unanswered.remove(frame.getReplyTo()).reply;
      if (frame.hasStatus()) {
        reply.completeExceptionally(new IllegalStateException(frame.getStatus().getMessage()));
      } else {
        reply.complete(frame);
      }
    } else if (frame.hasStatus()) {
      String why = "a subscription has ended: " + frame.getStatus().getMessage();
      running.completeExceptionally(new IllegalStateException(why));
    } else if (frame.hasGap()) {
      running.completeExceptionally(new HistoryGap(frame.getGap()));
    } else if (frame.getSubscription() > 0) {
      Subscription subscription = subscriptions.get((int) frame.getSubscription() - 1);
      subscription.events.addAll(frame.getEventBatch().getEventsList());
      subscription.afterRevision = Math.max(subscription.afterRevision, frame.getRevision());
    }
  }

  /** Resends the subscriptions and unanswered frames on a new stream. */
  private void repeat() {
    for (int number = 1; number <= subscriptions.size(); number++) {
      subscribe(number);
    }
    for (Waiting waiting : unanswered.values()) {
      put(waiting.frame);
    }
  }

  /** One stream, from its Hello to its end. */
  private final class Stream implements StreamObserver<ServerFrame> {
    private final Patience patience;
    private final CompletableFuture<StatusRuntimeException> ended = new CompletableFuture<>();
    private final StreamObserver<ClientFrame> toCluster;
    private volatile int silentPings;

    Stream(Patience patience) {
      this.patience = patience;
      toCluster = SessionServiceGrpc.newStub(cluster.channel).connect(this);
      // Send only the Hello until the welcome arrives: any further frame invalidates the old resume token.
      toCluster.onNext(ClientFrame.newBuilder().setHello(hello()).build());
    }

    /** Sends pings until the stream ends. A reply shows that the server is still alive. */
    StatusRuntimeException untilEnd() throws InterruptedException, ExecutionException {
      while (true) {
        try {
          return ended.get(PING_EVERY_SECONDS, SECONDS);
        } catch (TimeoutException quiet) {
          silentPings += 1;
          if (silentPings > SILENT_PINGS) {
            return Status.UNAVAILABLE.withDescription("the stream is silent").asRuntimeException();
          }
          put(ClientFrame.newBuilder().setPing(Ping.getDefaultInstance()).build());
        }
      }
    }

    @Override
    public void onNext(ServerFrame frame) {
      silentPings = 0;
      patience.restart();
      take(frame, toCluster);
    }

    @Override
    public void onError(Throwable error) {
      ended.complete(Status.fromThrowable(error).asRuntimeException());
    }

    @Override
    public void onCompleted() {
      ended.complete(Status.UNAVAILABLE.withDescription("the stream has ended").asRuntimeException());
    }
  }
}
