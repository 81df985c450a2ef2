package follow

import (
	"fmt"
	"log/slog"
	"runtime/debug"
)

// Guard calls a function of the program, and logs a panic and returns it as an error.
func Guard(name string, run func() error) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%s has panicked: %v", name, cause)
			slog.Error("keel: "+err.Error(), "stack", string(debug.Stack()))
		}
	}()
	return run()
}
