# A warehouse marks an order as packed and then as shipped, and repeats each put until it succeeds.
# An attempt that it has given up can still arrive, and overwrite the newer state.

buggy() { etcdctl put orders/1 "$2"; }

# The write names the state that it replaces, so a late copy does nothing.
fixed() {
  etcdctl txn <<END
value("orders/1") = "$1"

put orders/1 $2


END
}

until "$1" paid packed; do sleep 0.1; done
until "$1" packed shipped; do sleep 0.1; done
