"""Explores the functions of docs/guides/recipes.md, and checks what the page says about them."""

import shlex
import subprocess

import pytest

from tests.support import pages
from tests.support.settings import BIN, program_path
from tests.system.clients.drivers import ENVIRONMENT, in_language

# These replace the last block of the page. They call one recipe, and print what its caller learns.
MAINS = {"python": """
import os
recipe, word = os.environ["RECIPE"], os.environ["WORD"]
with keel.Client(timeout=5) as client:
    try:
        if recipe == "create":
            for table in users, orders, shipping:
                client.create(table)
            restock(client, "teapot", int(word))
        if recipe == "save": save_user(client, User("ann", word))
        if recipe == "sell": sell(client, Order(word, "teapot"))
        if recipe == "once": print(word, sell_once(client, word, Order("ann", "teapot")))
        if recipe == "order": order_and_ship(client, Order(word, "cup"))
        if recipe == "ship": ship_next(client)
        if recipe == "report": write_report_alone(client, word)
    except (keel.AlreadyExistsError, keel.CounterOutOfRangeError):
        print(word, "refused")
""", "go": """
func main() {
	ctx, recipe, word := context.Background(), os.Getenv("RECIPE"), os.Getenv("WORD")
	client, err := keel.New(keel.Config{Timeout: 5 * time.Second})
	var number keel.Ref
	switch recipe {
	case "create":
		err = errors.Join(users.Create(ctx, client), orders.Create(ctx, client), shipping.Create(ctx, client), restock(ctx, client, "teapot", int64(word[0]-'0')))
	case "save": err = saveUser(ctx, client, User{"ann", word})
	case "sell": _, err = sell(ctx, client, newOrder(word, "teapot"))
	case "once":
		if number, err = sellOnce(ctx, client, word, newOrder("ann", "teapot")); err == nil { fmt.Println(word, number) }
	case "order": _, err = storeAndShip(ctx, client, newOrder(word, "cup"))
	case "ship": err = shipNext(ctx, client)
	case "report": err = writeReportAlone(ctx, client, word)
	}
	if errors.Is(err, keel.ErrAlreadyExists) || errors.Is(err, keel.ErrOutOfRange) {
		fmt.Println(word, "refused")
	} else if err != nil {
		log.Fatal(err)
	}
}
"""}
PRELUDE = """set -ex; unset PYTHONDONTWRITEBYTECODE; cd "$KEEL_RUN_DIR"; touch said
recipe() { RECIPE=$1 WORD=$2 %s >> said; }
values() { keelctl get --print-value-only --prefix "$@"; }
"""
# The setup, the program, the rival and the check.
STORIES = {
    "two_windows_save_a_new_user": (
        "recipe create 0", "recipe save a@example.com", "recipe save b@example.com", "[ ! -s said ]; values users/ | grep example.com"),
    "each_order_has_its_item_and_the_next_number": (
        "recipe create 2", "recipe sell ann", "recipe sell bob",
        "[ $(values orders/ | grep -c teapot) = 2 ]; [ $(values stock/) = 0 ]; values orders/00000000000000000002 | grep teapot"),
    "a_repeated_request_gets_the_same_order": (
        "recipe create 1", "recipe once r1", "recipe once r1", '[ "$(sort -u said)" = "r1 1" ]; [ $(values stock/) = 0 ]'),
    "one_of_two_requests_gets_the_last_item": (
        "recipe create 1", "recipe once r1", "recipe once r2",
        '[ "$(sort -u said | cut -c4- | sort | xargs)" = "1 refused" ]; values orders/ | grep "$(sed -n "s/ 1$//p" said)"'),
    "a_task_ends_together_with_its_work": (
        "recipe create 0; for user in a b c; do recipe order $user; done", "recipe ship -", "recipe ship -",
        "shipped=$(values orders/ | grep -c shipped); [ $shipped -ge 2 ]; [ $(values shipping/ | grep -c order) = $((3 - shipped)) ]"),
    "the_report_is_written_under_the_lock": (
        "true", "recipe report a", "recipe report b",
        """revision=$(keelctl get report -w fields | sed -n 's/"ModRevision" : //p'); keelctl get --prefix __keel/locks/ --rev=$revision | grep report"""),
}


@pytest.fixture(scope="module", params=[in_language(name) for name in MAINS])
def command(request, library, tmp_path_factory):
    language = library(request.param)
    language.folder = tmp_path_factory.mktemp(language.name)
    blocks = [block.text for block in pages.read("docs/guides/recipes.md") if block.language == f"{language.name} recipes"]
    path = language.folder / "out/examples/explored" / {"python": "main.py", "go": "main.go"}[language.name]
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("".join(blocks[:-1]).replace('\t"log"\n', '\t"log"\n\t"os"\n') + MAINS[language.name], encoding="utf-8")
    language.run("build-examples")
    return shlex.join(map(str, language.command("example", path)))


@pytest.mark.slow
@pytest.mark.parametrize("story", STORIES)
def test_no_fault_breaks_a_recipe(command, story):
    setup, program, rival, check = (PRELUDE % command + each for each in STORIES[story])
    subprocess.run([program_path("keel-sandbox"), "explore", "--setup", setup, "--rival", rival, "--check", check, "--", "sh", "-c", program],
                   env=ENVIRONMENT | {"PATH": f"{BIN}:{ENVIRONMENT['PATH']}"}, check=True)
