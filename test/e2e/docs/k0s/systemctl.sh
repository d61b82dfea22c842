#!/bin/bash
# Stands in for systemd on a host of the suite. It runs a unit's command as the unit's user, and never
# restarts it. The output goes to /var/log/UNIT.log.
action=$1
name=$(basename -- "${!#}" .service)
unit=/etc/systemd/system/$name.service
pid_file=/run/$name.pid

setting() { sed -n "s/^$1=-\?//p" "$unit"; }
is_running() { [ -f "$pid_file" ] && grep -qs '^State:.[^Z]' "/proc/$(cat "$pid_file")/status"; }

start() {
  local user command
  user=$(setting User)
  command=$(setting ExecStart)
  # These need images, programs or the internet, which the suite lacks.
  [ "$name" = k0scontroller ] &&
    command+=" --disable-components=coredns,konnectivity-server,kube-proxy,metrics-server,network-provider,update-prober"

  cd "/$(setting WorkingDirectory)" || exit
  HOME=$PWD setpriv --reuid "${user:-root}" --regid "${user:-root}" --init-groups $command < /dev/null &>> "/var/log/$name.log" &
  echo $! > "$pid_file"
}

case $action in
  --version) echo "systemd 252" ;;
  enable | daemon-reload) ;;
  list-unit-files) if [ -f "$unit" ]; then echo "$name.service"; fi ;;
  is-active) if is_running; then echo active; else echo inactive; exit 3; fi ;;
  start)
    is_running || start
    if [ "$(setting Type)" = notify ] && [ "$2" != --no-block ]; then
      until grep -qs 'ready to serve' "/var/log/$name.log"; do is_running || exit; sleep 0.1; done
    fi
    ;;
  stop)
    if is_running; then kill "$(cat "$pid_file")"; fi
    while is_running; do sleep 0.1; done
    ;;
  *) echo "systemctl $action is not supported" >&2; exit 1 ;;
esac
