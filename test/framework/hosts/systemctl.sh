#!/bin/bash
# Stands in for systemd on a host of a suite. It runs a unit's command as the unit's user, with the further
# arguments in /etc/default/UNIT.args, and never restarts it. The output goes to /var/log/UNIT.log, and
# /var/log/UNIT.offset has the size of that file at the last start.
action=$1
option=$2
name=$(basename -- "${!#}" .service)
unit=/etc/systemd/system/$name.service
pid_file=/run/$name.pid
log=/var/log/$name.log
offset_file=/var/log/$name.offset

setting() { sed -n "s/^$1=-\?//p" "$unit"; }
is_running() { [ -f "$pid_file" ] && grep -qs '^State:.[^Z]' "/proc/$(cat "$pid_file")/status"; }
is_ready() { tail -c "+$(($(cat "$offset_file") + 1))" "$log" | grep -q 'ready to serve'; }

launch() {
  local user command
  user=$(setting User)
  command="$(setting ExecStart) $(cat "/etc/default/$name.args" 2> /dev/null)"
  touch "$log"
  stat -c %s "$log" > "$offset_file"

  cd "/$(setting WorkingDirectory)" || exit
  # libfaketime's shared memory belongs to root, so the library must load again after the change of user.
  HOME=$PWD env -u LD_PRELOAD -u FAKETIME_SHARED setpriv --reuid "${user:-root}" --regid "${user:-root}" --init-groups \
    env ${LD_PRELOAD:+"LD_PRELOAD=$LD_PRELOAD"} $command < /dev/null &>> "$log" &
  echo $! > "$pid_file"
}

start() {
  is_running || launch
  if [ "$(setting Type)" != notify ] || [ "$option" = --no-block ]; then return; fi

  until is_ready; do
    is_running || { tail -n 1 "$log"; exit 1; }
    sleep 0.05
  done
}

stop_with() {
  if is_running; then kill "-$1" "$(cat "$pid_file")"; fi
  while is_running; do sleep 0.05; done
}

case $action in
  --version) echo "systemd 252" ;;
  enable | disable | daemon-reload) ;;
  list-unit-files) if [ -f "$unit" ]; then echo "$name.service"; fi ;;
  is-active) if is_running; then echo active; else echo inactive; exit 3; fi ;;
  start) start ;;
  stop) stop_with TERM ;;
  restart) stop_with TERM; start ;;
  # Unlike systemd's, this is a crash.
  kill) stop_with KILL ;;
  *) echo "systemctl $action is not supported" >&2; exit 1 ;;
esac
