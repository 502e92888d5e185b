#!/bin/bash
# Runs the unpacked Postfix with Debian's settings and the commands in `recipe.sh`. Needs root.
#
# It sees the machine through overlays in a mount namespace of its own, so its users, settings and mail end with it.
# Its certificate is `postfix.crt`. Mail for friend@far.test and jürgen@far.test arrives in /var/mail/friend.
set -euo pipefail
if [ "${1:-}" != inside ]; then
    exec unshare --mount bash "$0" inside
fi

mkdir layers
mount -t tmpfs none layers
for name in usr etc; do
    mkdir layers/$name layers/$name-work
    layers="lowerdir=$CONCLAVE_POSTFIX/$name:/$name,upperdir=layers/$name,workdir=layers/$name-work"
    mount -t overlay -o "$layers" none /$name
done
for name in lib log mail spool; do mount -t tmpfs none /var/$name; done

# The package's own script would do this.
getent group postdrop || groupadd --system postdrop
getent passwd postfix || useradd --system --user-group postfix
cp /usr/share/postfix/main.cf.debian /etc/postfix/main.cf
cp /usr/share/postfix/master.cf.dist /etc/postfix/master.cf
cp /usr/share/postfix/{dynamicmaps.cf,makedefs.out} /etc/postfix
mkdir /var/spool/postfix
cat postfix.key postfix.crt >/etc/postfix/chain.pem
postconf smtpd_tls_chain_files=/etc/postfix/chain.pem smtpd_tls_security_level=may smtp_tls_security_level=may
postconf -F '*/*/chroot=n'

# Clients on loopback count as strangers, and there is no name server.
postconf myhostname=postfix.test mydestination= mynetworks= alias_maps= inet_protocols=ipv4 \
    smtpd_peername_lookup=no smtp_dns_support_level=disabled
postconf maillog_file=/var/log/mail.log address_verify_poll_delay=1s address_verify_poll_count=30
# Postfix also plays the mail server of far.test, which learns only at delivery that a user is unknown.
postconf virtual_mailbox_domains=far.test virtual_mailbox_base=/var/mail smtpd_reject_unlisted_recipient=no \
    'virtual_mailbox_maps=inline:{friend@far.test=friend/,jürgen@far.test=friend/}' \
    virtual_uid_maps=static:65534 virtual_gid_maps=static:65534
postconf -M 'submission/inet=submission inet n - n - - smtpd'
postconf -P submission/inet/smtpd_{tls_security_level=encrypt,sasl_auth_enable=yes}

bash -eu recipe.sh
postfix start
exec tail --follow --lines=+1 /var/log/mail.log
