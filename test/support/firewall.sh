#!/usr/bin/env bash
# Turns the hosts of hosts.sh into a hospital and a relay behind nginx. Works in the current folder; `hosts.sh down` ends it.
# Needs openssl, nginx and Debian's squid-openssl.
#
#   b has no route and no DNS. Its proxy, squid on rb, wants a password, allows only port 443, and decrypts all TLS.
#   nginx on boot serves https://relay.example.org (also as 198.51.100.1) from port 4001, https://hub.example.org from hub.sock,
#   https://plain.example.org without WebSockets, and https://down.example.org from a closed port.
#
#   firewall.sh up          writes front.pem, which homes must trust, and proxy.pem, which b must trust
#   firewall.sh reload      reloads nginx, which closes every WebSocket
#   firewall.sh proxy       prints b's HTTPS_PROXY
set -euo pipefail
PATH=/usr/sbin:/sbin:$PATH
on() { bash "$(dirname "$0")/hosts.sh" on "$@"; }

certificate() {
  openssl req -x509 -newkey rsa:2048 -nodes -keyout "$1.key" -out "$1.pem" -subj "/CN=$1" "${@:2}" 2> /dev/null
}

front() {
  certificate front
  certificate server -CA front.pem -CAkey front.key -addext basicConstraints=CA:FALSE \
    -addext 'subjectAltName=DNS:*.example.org,IP:198.51.100.1'
  cat > nginx.conf << CONF
user root; pid nginx.pid; worker_shutdown_timeout 100ms; events {}
http {
  access_log nginx-access.log; $(printf '%s_temp_path nginx-temp; ' client_body proxy fastcgi uwsgi scgi)
  ssl_certificate server.pem; ssl_certificate_key server.key;
  server {
    listen 443 ssl default_server;
    location / {
      proxy_pass http://127.0.0.1:4001;
      proxy_http_version 1.1;
      proxy_set_header Upgrade \$http_upgrade;
      proxy_set_header Connection upgrade;
      proxy_set_header X-Forwarded-For \$remote_addr;
      proxy_read_timeout 15s;
    }
  }
  server { listen 443 ssl; server_name plain.example.org; location / { proxy_pass http://127.0.0.1:4001; } }
  server { listen 443 ssl; server_name down.example.org; location / { proxy_pass http://127.0.0.1:4002; } }
  server { listen 443 ssl; server_name hub.example.org; location / { proxy_pass http://unix:$PWD/hub.sock; } }
}
CONF
  on boot nginx -p "$PWD" -c nginx.conf -e nginx-error.log
}

proxy() {
  certificate proxy
  echo 198.51.100.1 {relay,hub,plain,down}.example.org > names
  echo "nurse:$(openssl passwd -apr1 's3cret#/@x')" > passwords
  mkdir -m 777 squid
  chmod a+rX . names passwords proxy.* front.pem # squid gives up root
  cat > squid.conf << CONF
http_port 192.168.2.1:3128 ssl-bump tls-cert=$PWD/proxy.pem tls-key=$PWD/proxy.key
sslcrtd_program /usr/lib/squid/security_file_certgen
sslcrtd_children 1 startup=1
ssl_bump bump all
tls_outgoing_options cafile=$PWD/front.pem
http_upgrade_request_protocols websocket allow all
auth_param basic program /usr/lib/squid/basic_ncsa_auth $PWD/passwords
acl staff proxy_auth REQUIRED
acl https port 443
http_access deny !https
http_access allow staff
hosts_file $PWD/names
dns_nameservers 127.0.0.1
visible_hostname proxy
pinger_enable off
max_filedescriptors 1024
cache deny all
pid_filename none
access_log stdio:$PWD/squid/access.log
cache_log $PWD/squid/cache.log
CONF
  # Its shared memory would outlive it in the machine's /dev/shm.
  on rb sh -c 'mount -t tmpfs shm /dev/shm && exec squid -N -f squid.conf' < /dev/null &> squid/out.log &
  until on rb ss -ltn | grep -q :3128; do
    kill -0 $! || { cat squid/*.log >&2; exit 1; }
    sleep 0.1
  done
}

case ${1:-} in
  up) on b ip route del default; on rb sysctl -qw net.ipv4.ip_forward=0; front; proxy ;;
  reload) kill -HUP "$(cat nginx.pid)" ;;
  proxy) echo 'http://nurse:s3cret%23%2F%40x@192.168.2.1:3128' ;;
  *) sed -n '2,11s/^# \?//p' "$0" >&2; exit 2 ;;
esac
