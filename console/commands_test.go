package console_test

import (
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/hpcclab/oaas-go/cli"
	"github.com/hpcclab/oaas-go/console/browser"
)

// TestCommands copies all commands of the pages into a shell. Each has to be one of oaas, with arguments
// and flags that it takes.
func TestCommands(t *testing.T) {
	address := start(t, 0)
	furnish(t, address)
	for _, id := range []string{"-rf", "--help"} {
		send(t, http.MethodPut, address+"/api/class/house.room/_/objects/"+id+"/entries/-x", strings.NewReader("1"))
	}
	p := browser.Open(t, address+"/ui/")
	p.Sees("Running")
	for _, page := range []struct{ hash, title, has string }{
		{"#/", "Start", "oaas trigger dead post.box"},
		{"#/classes", "Classes", "oaas class list"},
		{"#/classes/house.room?where=temperature+<+-1&sort=-temperature", "house.room", "oaas object list house.room --where 'temperature < -1' --sort -temperature"},
		{"#/classes/house.room/hall", "hall", "oaas object history house.room hall temperature --since"},
		{"#/classes/house.room/-rf", "-rf", "oaas object get -- house.room -rf"},
		{"#/classes/house.room/--help", "--help", "oaas timer set --in 10m -- house.room --help heat"},
		{"#/classes/house.room/-new", "-new", "oaas object set -- house.room -new note=hello"},
		{"#/classes/house.sensor/-t1", "-t1", "oaas events --from earliest -- house.sensor -t1"},
		{"#/activity", "Calls and events", "oaas trigger replay post.box --all"},
		{"#/functions", "Functions", "oaas func list"},
		{"#/functions/house-f", "house-f", "oaas func describe house-f"},
		{"#/packages", "Packages", "oaas func deploy FOLDER"},
		{"#/packages/house", "house", "oaas package diff house 1 2"},
		{"#/topology", "Topology", "oaas topology analyze -z tcp/127.0.0.1:"},
	} {
		p.Step(strings.ReplaceAll(page.title, " ", "-"), func() {
			p.Visit(page.hash, page.title)
			const shown = `[...document.querySelectorAll(".command code")].map((e) => e.textContent)`
			p.Until(fmt.Sprintf("%s.some((text) => text.startsWith(%s))", shown, browser.Quote(page.has)))
			for _, command := range browser.Get[[]string](p, shown) {
				if strings.HasPrefix(command, "export OAAS_URL=http://127.0.0.1:") {
					continue
				}
				if err := checkCommand(command); err != nil {
					p.T.Errorf("%s: %v", command, err)
				}
			}
		})
	}
}

// checkCommand reads a command as a shell and oaas do, without running it.
func checkCommand(text string) error {
	out, err := exec.Command("sh", "-c", `printf '%s\0' `+text).Output()
	if err != nil {
		return err
	}
	if strings.Contains(text, " CLASS") {
		return errors.New("it has no class")
	}
	words := strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00")
	command, args, err := cli.Command().Find(words[1:])
	if err != nil {
		return err
	}
	if err := command.ParseFlags(args); err != nil {
		return err
	}
	if help, err := command.Flags().GetBool("help"); err == nil && help || command.HasSubCommands() {
		return fmt.Errorf("oaas prints the help of %q", command.CommandPath())
	}
	return command.ValidateArgs(command.Flags().Args())
}
