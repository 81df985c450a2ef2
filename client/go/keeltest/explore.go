package keeltest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"testing"

	keel "keel/client"
)

// An Exploration has the functions of a test for [Explore]. Each gets a new client, and fails if it
// returns an error or panics. It should not call t.Error or t.Fatal, which fail the test even in a
// run that the sandbox would not report. The runs follow one another, so the functions may share
// variables that Setup resets. Program and Rival can overlap.
type Exploration struct {
	// Setup stores the data that the program needs. It is optional.
	Setup func(context.Context, *keel.Client) error
	// Program gets a fault at one of its calls. If it fails, it is called once more.
	Program func(context.Context, *keel.Client) error
	// Rival is another client that wants the same data. It is optional, and may fail.
	Rival func(context.Context, *keel.Client) error
	// Check fails if the data is wrong after the run.
	Check func(context.Context, *keel.Client) error
	// Config is for each client. To confirm a finding can take as long as its Timeout.
	Config keel.Config
	// Flags are for `keel-sandbox explore`, such as "--faults=pause".
	Flags []string
}

// Explore runs the functions once for each call of the program and each fault, and logs the report.
// It ends the test with Fatal if a check fails, or if nothing can be explored.
func Explore(t testing.TB, test Exploration) {
	t.Helper()
	if test.Program == nil || test.Check == nil {
		t.Fatal("an Exploration needs a Program and a Check")
	}
	// Go's cache of test results must not take a replay of one run for the whole exploration.
	_ = os.Getenv("KEEL_SANDBOX_REPLAY")
	functions := map[string]function{"setup": test.Setup, "program": test.Program, "rival": test.Rival, "check": test.Check}
	arguments := append([]string{"explore", "--fixture"}, test.Flags...)
	for _, role := range []string{"setup", "rival"} {
		if functions[role] != nil {
			arguments = append(arguments, role)
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	process, input, output := launch(t, arguments)
	report := ""
	for err := error(nil); err == nil; {
		var line, id, role, endpoint string
		line, err = output.ReadString('\n')
		if count, _ := fmt.Sscanf(line, "@start %s %s %s", &id, &role, &endpoint); count != 3 {
			report += line
			continue
		}
		config := test.Config
		config.Endpoints = []string{endpoint}
		// The writes to one file do not mix, and the race detector sees them as the order of the runs.
		go call(ctx, functions[role], config, func(outcome string) { fmt.Fprintln(input, id, outcome) })
	}
	if err := process.Wait(); err != nil {
		t.Fatalf("keel-sandbox explore: %v\n%s", err, report)
	}
	t.Log(report)
}

type function = func(context.Context, *keel.Client) error

// call runs a function with a new client, and replies however the function ends.
func call(ctx context.Context, run function, config keel.Config, reply func(outcome string)) {
	err := errors.New("the function has ended its goroutine, as t.Fatal does: return an error instead")
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("%spanic: %v", debug.Stack(), value) // a report shows the last lines
		}
		if err != nil {
			reply("failed " + strings.ReplaceAll(err.Error(), "\n", "\v"))
		} else {
			reply("ok")
		}
	}()
	err = func() error {
		client, err := keel.New(config)
		if err != nil {
			return err
		}
		defer client.Close()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		return run(ctx, client)
	}()
}
