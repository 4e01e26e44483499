/* Prints the report of a trial for people. */
#include <string.h>

#include "cli/lambda/trial/trial.h"

constexpr size_t ALERTS_SHOWN = 20;

static void add_cells(struct cli_table *table, const char *const *cells)
{
    for (size_t i = 0; i < table->columns; i++)
        cli_table_cell(table, cells[i]);
}

static void print_stages(const json_t *report)
{
    const json_t *stages = json_object_get(report, "stages");
    (void)fputs("Tried", stdout);
    for (size_t i = 0; i < json_array_size(stages); i++)
        if (json_object_get(json_array_get(stages, i), "not_tried") == nullptr)
            cli_printf(stdout, "%s %s", i > 0 ? "," : "", trial_text(json_array_get(stages, i), "name"));
    printf(" from %s to %s.\n", trial_text(report, "from"), trial_text(report, "to"));
    for (size_t i = 0; i < json_array_size(stages); i++) {
        const json_t *each = json_array_get(stages, i);
        if (trial_text(each, "not_tried")[0] != '\0')
            cli_printf(stdout, "%s was not tried: %s.\n", trial_text(each, "name"), trial_text(each, "not_tried"));
        if (trial_text(each, "gap")[0] != '\0')
            cli_printf(stdout, "%s: %s\n", trial_text(each, "name"), trial_text(each, "gap"));
    }
}

static void print_results(const json_t *report)
{
    static const char *const changes[] = {"same", "changed", "new", "gone"};
    struct cli_table table = {.columns = 5};
    const char *group;
    json_t *counts;
    add_cells(&table, (const char *[]){"RESULTS", "SAME", "CHANGED", "NEW", "GONE"});
    json_object_foreach(json_object_get(report, "results"), group, counts)
    {
        char scratch[CLI_NUMBER_BYTES];
        cli_table_cell(&table, group);
        for (size_t i = 0; i < sizeof(changes) / sizeof(*changes); i++)
            cli_table_cell(&table, cli_member(counts, changes[i], scratch));
    }
    putchar('\n');
    cli_table_print(&table);
    const json_t *examples = json_object_get(report, "examples");
    if (json_array_size(examples) == 0)
        return;
    table = (struct cli_table){.columns = 4};
    add_cells(&table, (const char *[]){"FIRST DIFFERENCE", "TIME", "STORED", "TRIED"});
    for (size_t i = 0; i < json_array_size(examples); i++) {
        const json_t *each = json_array_get(examples, i);
        add_cells(&table, (const char *[]){trial_text(each, "key"), trial_text(each, "time"),
                                           json_string_value(json_object_get(each, "stored")) ?: "-",
                                           json_string_value(json_object_get(each, "tried")) ?: "-"});
    }
    putchar('\n');
    cli_table_print(&table);
}

static const char *mark_of(const json_t *alert)
{
    const json_t *verdict = json_object_get(alert, "verdict");
    return verdict == nullptr ? "-" : json_is_true(verdict) ? "true" : "false";
}

/* A row for each change, unless the rule has no alerts. */
static void count_alerts(struct cli_table *table, const json_t *alerts, const char *rule)
{
    static const char *const changes[][2] = {{"stays", "stay"}, {"vanishes", "vanish"}, {"appears", "appear"}};
    size_t counts[3][3] = {}, total = 0;
    for (size_t i = 0; i < json_array_size(alerts); i++) {
        const json_t *each = json_array_get(alerts, i), *verdict = json_object_get(each, "verdict");
        for (size_t k = 0; k < 3; k++) {
            const bool fits =
                strcmp(trial_text(each, "rule"), rule) == 0 && strcmp(trial_text(each, "change"), changes[k][0]) == 0;
            counts[k][verdict == nullptr ? 2 : !json_is_true(verdict)] += fits;
            total += fits;
        }
    }
    for (size_t k = 0; total > 0 && k < 3; k++) {
        char texts[3][CLI_NUMBER_BYTES];
        for (size_t mark = 0; mark < 3; mark++)
            (void)snprintf(texts[mark], sizeof(texts[mark]), "%zu", counts[k][mark]);
        add_cells(table, (const char *[]){rule, changes[k][1], texts[0], texts[1], texts[2]});
    }
}

static void print_alerts(const struct trial *self)
{
    const json_t *alerts = json_object_get(self->report, "alerts");
    struct cli_table table = {.columns = 5};
    size_t changed = 0;
    if (json_array_size(alerts) == 0)
        return;
    add_cells(&table, (const char *[]){"RULE", "ALERTS", "MARKED TRUE", "MARKED FALSE", "UNMARKED"});
    for (size_t i = 0; i < json_array_size(self->rules); i++)
        count_alerts(&table, alerts, trial_text(json_array_get(self->rules, i), "name"));
    putchar('\n');
    cli_table_print(&table);
    table = (struct cli_table){.columns = 5};
    for (size_t i = 0; i < json_array_size(alerts); i++) {
        const json_t *each = json_array_get(alerts, i);
        if (strcmp(trial_text(each, "change"), "stays") == 0 || ++changed > ALERTS_SHOWN)
            continue;
        if (changed == 1)
            add_cells(&table, (const char *[]){"ALERT", "RULE", "KEY", "START", "MARK"});
        add_cells(&table, (const char *[]){trial_text(each, "change"), trial_text(each, "rule"),
                                           trial_text(each, "key"), trial_text(each, "start"), mark_of(each)});
    }
    if (changed > 0) {
        putchar('\n');
        cli_table_print(&table);
    }
    if (changed > ALERTS_SHOWN)
        printf("and %zu more, which --json lists\n", changed - ALERTS_SHOWN);
}

void trial_print(const struct trial *self)
{
    const char *name = self->command.name;
    print_stages(self->report);
    print_results(self->report);
    print_alerts(self);
    printf("\nThe results are below " TRIAL_RESULTS ".\n", name);
    if (self->command.argument != nullptr || self->command.config != nullptr || json_object_size(self->models) > 0)
        printf("To put this into service: sluice lambda promote %s\n", name);
}
