import static java.util.concurrent.TimeUnit.SECONDS;

import io.grpc.ManagedChannel;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import java.util.EnumSet;
import java.util.Set;

/** Backoff state for the retries since the cluster last responded. */
final class Patience {
  /** Status codes of transient failures. Any other code means the request was rejected, and retrying does not help. */
  private static final Set<Status.Code> LOST =
      EnumSet.of(
          Status.Code.UNAVAILABLE,
          Status.Code.DEADLINE_EXCEEDED,
          Status.Code.CANCELLED,
          Status.Code.INTERNAL,
          Status.Code.UNKNOWN);

  private static final long GIVE_UP_AFTER_SECONDS =
      Long.parseLong(System.getenv().getOrDefault("CONCLAVE_RETRY_SECONDS", "30"));

  private final ManagedChannel channel;
  private long pauseMillis;
  private long until;

  Patience(ManagedChannel channel) {
    this.channel = channel;
    restart();
  }

  void restart() {
    pauseMillis = 50;
    until = System.nanoTime() + SECONDS.toNanos(GIVE_UP_AFTER_SECONDS);
  }

  /** Waits before the next attempt. Throws the error if it is not transient or the retry deadline has passed. */
  void await(StatusRuntimeException error) {
    if (!LOST.contains(error.getStatus().getCode()) || System.nanoTime() - until > 0) {
      throw error;
    }
    try {
      // Add jitter, because other clients were disconnected at the same time.
      Thread.sleep((long) (pauseMillis * (0.5 + Math.random())));
    } catch (InterruptedException interrupted) {
      throw error;
    }
    pauseMillis = Math.min(2 * pauseMillis, 1_000);
    // gRPC reconnects automatically, but by default waits up to two minutes between attempts.
    channel.resetConnectBackoff();
  }
}
