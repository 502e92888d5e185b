# Prepares the cluster for a change of the StatefulSet from $INSTALLED to $WANTED hosts.
installed=${INSTALLED:-$WANTED}
if ! status=$(conclave status); then
  # A broken cluster must not block the rollback that repairs it.
  if [ "$MUST_ANSWER" = false ] && [ "$installed" = "$WANTED" ]; then exit 0; fi
  echo "hosts.count cannot change while the cluster does not answer" >&2
  exit 1
fi
# The kept volume of a removed host is refused until that host is resumed.
if [ "$installed" -lt "$WANTED" ]; then
  conclave node resume --if-known $(seq --format "$STATEFULSET-%g" "$installed" "$(expr "$WANTED" - 1)")
fi
# An upgrade that failed during its drain has left the last hosts draining, and the recorded count unchanged.
if [ "${IS_ROLLBACK:-}" = true ]; then
  if [ "$installed" -lt "$WANTED" ]; then kept=$installed; else kept=$WANTED; fi
  draining=$(conclave node list | while read -r row; do
    case "$row " in *" draining "*) echo "$row" ;; esac
  done)
  drained=$(for pod in $(seq --format "$STATEFULSET-%g" "$(expr "$kept" - 1)" -1 0); do
    case $draining in *"$pod".*) echo "$pod" ;; *) break ;; esac
  done)
  if [ -n "$drained" ]; then
    conclave node resume $drained || echo "once the cluster works, run: conclave node resume" $drained >&2
  fi
fi
leaving=$(for pod in $(seq --format "$STATEFULSET-%g" "$WANTED" 999); do
  case $status in *"$pod".*) echo "$pod" ;; esac
done)
if [ -z "$leaving" ]; then exit 0; fi
conclave node drain --timeout "$TIMEOUT" $leaving
