package keel

import "testing"

func TestAnAddressThatPassesToAnotherClusterIsLeft(t *testing.T) {
	for name, needsLogin := range map[string]bool{"without logins": false, "with logins": true} {
		t.Run(name, func(t *testing.T) {
			leader := (&fakeMember{}).start(t)
			seed := (&fakeMember{clusterID: 1, listed: []string{leader.address}, put: failWith()}).start(t)
			leader.successor.Store(&fakeMember{clusterID: 1, leads: true, listed: seed.listed})
			client := newClient(t, Config{Endpoints: []string{seed.address}})
			awaitLeader(t, client, leader)
			leader.successor.Store(&fakeMember{clusterID: 2, leads: true, needsLogin: needsLogin, listed: seed.listed, put: failWith(errDenied)})
			waitFor(t, "the address is left", func() bool {
				client.discovery.refresh()
				return len(client.pool.voters()) == 1
			})
			_, err := client.Put(background, "key", "")
			succeeds(t, err)
			equal(t, seed.seenTickets(), "1/1")
		})
	}
}

func TestTheAdvertisedAddressesOfARestoredClusterAreUsedAgain(t *testing.T) {
	other := (&fakeMember{clusterID: 1}).start(t)
	seed := (&fakeMember{clusterID: 1, leads: true, listed: []string{other.address}}).start(t)
	client := newClient(t, Config{Endpoints: []string{seed.address}})
	awaitLeader(t, client, seed)
	waitFor(t, "the address is used", func() bool { return len(client.pool.voters()) == 2 })
	seed.successor.Store(&fakeMember{clusterID: 2, listed: seed.listed})
	other.successor.Store(&fakeMember{clusterID: 2, listed: seed.listed, leads: true})
	awaitLeader(t, client, other)
}

func TestAnAdvertisedAddressOfAnotherClusterGetsNoToken(t *testing.T) {
	stranger := (&fakeMember{clusterID: 2, needsLogin: true}).start(t)
	leader := (&fakeMember{}).start(t)
	seed := (&fakeMember{clusterID: 1, listed: []string{stranger.address, leader.address}}).start(t)
	leader.successor.Store(&fakeMember{clusterID: 1, leads: true, listed: seed.listed})
	client := newClient(t, Config{Endpoints: []string{seed.address}, User: "ann"})
	token := "valid"
	client.login.token.Store(&token)
	awaitLeader(t, client, leader)
	waitFor(t, "the stranger is asked again", func() bool {
		client.discovery.refresh()
		return stranger.identityChecks.Load()+stranger.tokens.Load() >= 2
	})
	equal(t, stranger.tokens.Load(), int64(0))
}
