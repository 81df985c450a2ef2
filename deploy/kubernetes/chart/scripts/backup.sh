#!/bin/sh
# Usage: backup.sh KEEP
# Saves a snapshot in /backups, and then deletes all but the newest KEEP snapshots of this release.
set -eu
cd /backups
# Several releases may share a claim, so the pattern must not match a longer name.
pattern="$RELEASE-????????T??????Z.keel"

rm -f ./$pattern.part
file="$RELEASE-$(date -u +%Y%m%dT%H%M%SZ).keel"
keelctl snapshot save "$file" ${BACKUP_KEY_FILE:+"--key-file=$BACKUP_KEY_FILE"}
keelctl snapshot verify "$file" ${BACKUP_KEY_FILE:+"--key-file=$BACKUP_KEY_FILE"}
printf '%s\n' $pattern | sort -r | tail -n "+$(($1 + 1))" | xargs -r rm --
