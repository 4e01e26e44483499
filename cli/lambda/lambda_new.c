/* lambda new: writes a project from the templates in cli/templates. It gets its own copy of the lambda headers, so it
 * builds without a checkout or an installation. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/common/cli.h"
#include "core/base/system/files.h"
#include "protocol/map/map.h"

static const unsigned char cli_template_makefile[] = {
#embed "../templates/Makefile.in"
    , 0};
static const unsigned char cli_template_readme[] = {
#embed "../templates/README.md.in"
    , 0};
static const unsigned char cli_template_test[] = {
#embed "../templates/test.sh.in"
    , 0};
static const unsigned char cli_template_c[] = {
#embed "../templates/lambda.c.in"
    , 0};
static const unsigned char cli_template_cpp[] = {
#embed "../templates/lambda.cc.in"
    , 0};
static const unsigned char cli_template_python[] = {
#embed "../templates/lambda.py.in"
    , 0};
static const unsigned char cli_template_header_c[] = {
#embed "../../api/sluice_lambda.h"
    , 0};
static const unsigned char cli_template_header_cpp[] = {
#embed "../../api/sluice_lambda.hpp"
    , 0};

static const struct language {
    const char *name, *extension, *source;
    unsigned headers; /* 1: the C header; 2: the C++ header too */
    const char *rules;
} languages[] = {
    {"c", "c", (const char *)cli_template_c, 1,
     "FILE := $(NAME).so\nCFLAGS ?= -O2 -g -Wall -Wextra\n\nall: $(FILE)\n$(FILE): $(wildcard *.c *.h api/*)\n"
     "\t$(CC) $(CPPFLAGS) $(CFLAGS) -I. -shared -fPIC -fvisibility=hidden $(LDFLAGS) -o $@ $(filter %.c,$^) "
     "$(LDLIBS)\n"},
    {"cpp", "cc", (const char *)cli_template_cpp, 2,
     "FILE := $(NAME).so\nCXXFLAGS ?= -O2 -g -Wall -Wextra\n"
     "# With GCC's unique symbols, the store could not unload an old version.\n"
     "unloadable := $(if $(findstring clang,$(shell $(CXX) --version)),,-fno-gnu-unique)\n\n"
     "all: $(FILE)\n$(FILE): $(wildcard *.cc *.h *.hpp api/*)\n"
     "\t$(CXX) -std=c++17 $(CPPFLAGS) $(CXXFLAGS) -I. -shared -fPIC -fvisibility=hidden $(unloadable) $(LDFLAGS) \\\n"
     "\t    -o $@ $(filter %.cc,$^) $(LDLIBS)\n"},
    {"python", "py", (const char *)cli_template_python, 0,
     "FILE := $(NAME).py\n\n# Python needs no build.\nall: $(FILE)\n"},
};

struct project {
    struct cli_common common;
    const struct language *language;
    char *path;
    const char *name; /* the last part of the path */
    char source[MAP_LAMBDA_NAME_BYTES_MAX + 8];
    char program[PATH_MAX];
    int directory;
};

static void take_path(const struct argp_state *state, struct project *self, const char *arg)
{
    if (self->path != NULL)
        argp_error(state, "expected one NAME, got another: %s", arg);
    self->path = cli_must(strdup(arg));
    for (size_t size = strlen(self->path); size > 1 && self->path[size - 1] == '/'; size--)
        self->path[size - 1] = '\0';
    const char *slash = strrchr(self->path, '/');
    self->name = slash == NULL ? self->path : slash + 1;
    if (map_lambda_name_error(self->name) != NULL)
        argp_error(state, "%s", map_lambda_name_error(self->name));
    if (self->name[0] == '-')
        argp_error(state, "a project's name must not begin with a dash, which compilers take for an option");
}

static error_t parse(int key, char *arg, struct argp_state *state)
{
    struct project *self = state->input;
    switch (key) {
    case 'l':
        self->language = NULL;
        for (size_t i = 0; i < sizeof(languages) / sizeof(languages[0]); i++)
            if (strcmp(strcmp(arg, "c++") == 0 ? "cpp" : arg, languages[i].name) == 0)
                self->language = &languages[i];
        if (self->language == NULL)
            argp_error(state, "--language: expected c, cpp or python, got: %s", arg);
        return 0;
    case ARGP_KEY_ARG:
        take_path(state, self, arg);
        return 0;
    case ARGP_KEY_END:
        if (self->path == NULL || self->language == NULL)
            argp_error(state, "give a NAME and --language c, cpp or python");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

/* The project falls back on this program where no sluice is on the PATH, unless make would misread its path. */
static void find_program(struct project *self)
{
    static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._+-";
    if (!files_own_program(self->program) || self->program[strspn(self->program, plain)] != '\0')
        (void)snprintf(self->program, sizeof(self->program), "sluice");
}

static void fill(const struct project *self, const char *text, FILE *out)
{
    const char *const fields[][2] = {{"@NAME@", self->name},
                                     {"@SOURCE@", self->source},
                                     {"@PROGRAM@", self->program},
                                     {"@RULES@", self->language->rules}};
    const size_t count = sizeof(fields) / sizeof(fields[0]);
    while (*text != '\0') {
        size_t i = 0;
        while (i < count && strncmp(text, fields[i][0], strlen(fields[i][0])) != 0)
            i++;
        if (i == count) {
            (void)fputc(*text++, out);
        } else {
            (void)fputs(fields[i][1], out);
            text += strlen(fields[i][0]);
        }
    }
}

static bool write_file(const struct project *self, const char *name, const char *text, mode_t mode)
{
    int fd = openat(self->directory, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
    FILE *file = fd < 0 ? NULL : cli_must(fdopen(fd, "w"));
    bool good = file != NULL;
    if (good) {
        fill(self, text, file);
        good = ferror(file) == 0;
        good = fclose(file) == 0 && good;
    }
    if (!good)
        cli_complain(&self->common, "cannot write %s/%s: %s", self->path, name, strerror(errno));
    return good;
}

static bool write_project(struct project *self)
{
    unsigned headers = self->language->headers;
    self->directory = mkdir(self->path, 0777) == 0 ? open(self->path, O_DIRECTORY | O_CLOEXEC) : -1;
    if (self->directory < 0 || (headers > 0 && mkdirat(self->directory, "api", 0777) != 0)) {
        cli_complain(&self->common, "cannot create the directory %s: %s", self->path, strerror(errno));
        return false;
    }
    return write_file(self, self->source, self->language->source, 0666) &&
           write_file(self, "Makefile", (const char *)cli_template_makefile, 0666) &&
           write_file(self, "test.sh", (const char *)cli_template_test, 0777) &&
           write_file(self, "README.md", (const char *)cli_template_readme, 0666) &&
           (headers < 1 || write_file(self, ".gitignore", "/@NAME@.so\n", 0666)) &&
           (headers < 1 || write_file(self, "api/sluice_lambda.h", (const char *)cli_template_header_c, 0666)) &&
           (headers < 2 || write_file(self, "api/sluice_lambda.hpp", (const char *)cli_template_header_cpp, 0666));
}

int cli_lambda_new(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"language", 'l', "c|cpp|python", 0, "The language of the lambda (required)", 0},
        {0},
    };
    static const struct argp argp = {
        .options = options,
        .parser = parse,
        .children = cli_common_child,
        .args_doc = "NAME",
        .doc =
            "Creates the directory NAME with a lambda, its test and a Makefile. In that directory, `make` builds the "
            "lambda, `make test` runs it in a temporary store, and `make upload` puts it into service. This command "
            "needs no running store.\v"
            "Examples:\n"
            "  sluice lambda new greet --language python\n"
            "  make -C greet test upload\n" CLI_EXIT_DOC};
    struct project self = {.directory = -1};
    cli_parse(&argp, argc, argv, &self);
    (void)snprintf(self.source, sizeof(self.source), "%s.%s", self.name, self.language->extension);
    find_program(&self);
    bool good = write_project(&self);
    if (good && self.common.json) {
        json_t *json =
            json_pack("{s:s, s:s, s:s}", "name", self.name, "language", self.language->name, "source", self.source);
        cli_print_json(cli_must(json));
        json_decref(json);
    } else if (good) {
        printf("Created %s. In that directory:\n  edit %s\n  make test\n  make upload\n", self.path, self.source);
    }
    if (self.directory >= 0)
        close(self.directory);
    free(self.path);
    return good ? CLI_OK : CLI_ERROR;
}
