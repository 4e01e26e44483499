/* A table of options as argp's command line and --help. */
#include <argp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/options/option__.h"
#include "core/base/panic.h"

enum { KEY_CONFIG = 'c', KEY_CHECK = 256, KEY_FIRST_ROW };

static const struct argp_option built_in[] = {
    {"config", KEY_CONFIG, "FILE", 0,
     "Read options from an INI file, one per line without the leading dashes (log-level = warn)", -1},
    {"check-config", KEY_CHECK, "syntax", OPTION_ARG_OPTIONAL,
     "Check the options and the files that they name, and exit. With =syntax, check only their form", -1},
    {0},
};

static int key_of(const struct option_row *table, const struct option_row *row)
{
    return row->letter != '\0' ? row->letter : KEY_FIRST_ROW + (int)(row - table);
}

/* The caller frees the result. */
static struct argp_option *argp_options(const struct option_row *table)
{
    size_t rows = 0;
    while (table[rows].help != NULL)
        rows++;
    struct argp_option *options = malloc(rows * (1 + OPTION_ALIASES_MAX) * sizeof(*options) + sizeof(built_in));
    if (options == NULL)
        PANIC("out of memory while reading the options");
    struct argp_option *next = options;
    int group = 0;
    for (const struct option_row *row = table; row->help != NULL; row++) {
        if (row->kind == OPTION_HEADING) {
            *next++ = (struct argp_option){.doc = row->help, .group = ++group};
            continue;
        }
        /* A letter with an optional value could not be followed by other letters, as in -vn3. */
        bool is_switch = row->kind == OPTION_SWITCH && row->letter == '\0';
        *next++ = (struct argp_option){.name = row->name,
                                       .key = key_of(table, row),
                                       .arg = is_switch ? "yes|no" : row->argument,
                                       .flags = is_switch ? OPTION_ARG_OPTIONAL : 0,
                                       .doc = row->help,
                                       .group = group};
        for (size_t i = 0; i < OPTION_ALIASES_MAX; i++)
            if (row->aliases[i] != NULL)
                *next++ = (struct argp_option){.name = row->aliases[i], .flags = OPTION_ALIAS};
    }
    memcpy(next, built_in, sizeof(built_in));
    return options;
}

/* The programs take no operands, so a word after a switch can only be its value. */
static const char *switch_value(struct argp_state *state)
{
    return state->next < state->argc && state->argv[state->next][0] != '-' ? state->argv[state->next++] : "yes";
}

static error_t parse(int key, char *text, struct argp_state *state)
{
    struct option_reader *self = state->input;
    char error[OPTION_ERROR_BYTES];
    switch (key) {
    case KEY_CONFIG:
        if (!option_read_file(self, text, error))
            argp_error(state, "%s", error);
        return 0;
    case KEY_CHECK:
        if (text != NULL && strcmp(text, "syntax") != 0)
            argp_error(state, "--check-config takes no value, or =syntax");
        self->check_only = true;
        self->syntax_only = text != NULL;
        return 0;
    case ARGP_KEY_ARG:
        argp_error(state, "unexpected argument: %s", text);
        return 0;
    default:
        break;
    }
    for (const struct option_row *row = self->table; row->help != NULL; row++) {
        if (row->kind == OPTION_HEADING || key_of(self->table, row) != key)
            continue;
        if (!option__apply(self, row, text != NULL ? text : switch_value(state), error))
            argp_error(state, "--%s", error);
        return 0;
    }
    return ARGP_ERR_UNKNOWN;
}

/* Argp frees a result that differs from `text`. */
static char *list_variables(int key, const char *text, void *input)
{
    const struct option_reader *self = input;
    char *list = NULL, variable[OPTION_NAME_BYTES];
    size_t size = 0;
    if (key != ARGP_KEY_HELP_EXTRA || self == NULL || self->variable_prefix == NULL)
        return (char *)text;
    FILE *out = open_memstream(&list, &size);
    if (out == NULL)
        return NULL;
    const char *separator = "Environment variables: ";
    for (const struct option_row *row = self->table; row->help != NULL; row++) {
        if (row->kind == OPTION_HEADING)
            continue;
        option__variable(row, self->variable_prefix, row->name, variable);
        fprintf(out, "%s%s", separator, variable);
        separator = ", ";
    }
    fputs(".", out);
    fclose(out);
    return list;
}

void option_read_arguments(struct option_reader *self, const char *doc, int argc, char **argv)
{
    struct argp_option *options = argp_options(self->table);
    const struct argp argp = {.options = options, .parser = parse, .doc = doc, .help_filter = list_variables};
    error_t failed = argp_parse(&argp, argc, argv, ARGP_IN_ORDER, NULL, self);
    if (failed != 0)
        PANIC("the command line cannot be read");
    free(options);
}
