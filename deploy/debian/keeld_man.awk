# Turns the output of `keeld --help` into the manual page, so that both always list the same flags.

BEGIN { print ".TH KEELD 1 \"\" \"Keel " version "\" \"User Commands\"" }

{ gsub(/\\/, "\\e"); gsub(/-/, "\\-") }

NR == 1 { sub(/: /, " \\- "); sub(/\.$/, ""); print ".SH NAME\n" $0; next }
/^Usage: / { print ".SH SYNOPSIS\n.B keeld\n[\\fIflags\\fR]\n.SH DESCRIPTION\n.nf"; next }

# Each heading starts a group of flags.
/^[A-Z].*:$/ {
  if (groups++ == 0) print ".fi\n.SH OPTIONS\n.ad l\n.nh"
  sub(/:$/, "")
  print ".SS " $0
  next
}
groups == 0 { print; next }
/^  \\-\\-/ { flag = $1; $1 = ""; print ".TP\n\\fB" flag "\\fR" $0; next }
NF > 0 { sub(/^ +/, ""); print "\\&" $0 }

END {
  print ".SH FILES"
  print ".TP\n.I /etc/keel/keeld.flags\nThe flags of keeld.service."
  print ".TP\n.I /var/lib/keel\nThe data of keeld.service."
  print ".SH SEE ALSO\n.BR keelctl (1),\n.I /usr/share/doc/keel\\-server/"
}
