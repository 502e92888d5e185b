import conclave.v1.Session.Gap;

/** The room has deleted events before the reader got them. To skip them, follow again after `resumeAfter`. */
final class HistoryGap extends RuntimeException {
  private static final long serialVersionUID = 1;

  final long resumeAfter;

  HistoryGap(Gap gap) {
    super("events between revisions " + gap.getFromRevision() + " and " + gap.getToRevision() + " are lost");
    resumeAfter = gap.getToRevision();
  }
}
