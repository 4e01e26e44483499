/* The environment of a child process. The node's own may hold secrets, so a sandbox inherits only listed variables. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "core/lambda/bundle/bundle.h"
#include "core/lambda/sandbox/sandbox__.h"
#include "protocol/text/hex.h"

#define LIMITS_VARIABLE "SLUICE_LAMBDA_LIMITS"
#define OWN_MAX         20u
#define POOLS           8u /* a process may load several copies of OpenBLAS and OpenMP, each with its own threads */

/* What the program needs to start, and tuning that holds no secret. */
static const char always_inherited[] =
    "LD_LIBRARY_PATH,TZ,ORT_DISABLE_TELEMETRY,OMP_NUM_THREADS,OPENBLAS_NUM_THREADS,MKL_NUM_THREADS,"
    "CUDA_VISIBLE_DEVICES,ASAN_OPTIONS,LSAN_OPTIONS,TSAN_OPTIONS,UBSAN_OPTIONS";

static uint32_t processors(void)
{
    long count = sysconf(_SC_NPROCESSORS_ONLN);
    return count < 1 ? 1 : (uint32_t)count;
}

uint32_t sandbox__pool_threads(const struct lambda_limits *limits)
{
    uint32_t share = limits->threads < POOLS ? 1 : limits->threads / POOLS;
    return share < processors() ? share : processors();
}

/* Is the name of this NAME=VALUE in the list? */
static bool listed(const char *list, const char *variable)
{
    size_t name_size = strcspn(variable, "=");
    while (list != NULL && *list != '\0') {
        size_t size = strcspn(list, ", ");
        if (size == name_size && memcmp(list, variable, size) == 0)
            return true;
        list += size + (list[size] != '\0');
    }
    return false;
}

/* The first value of a name stays. */
static bool add(char **list, const char *name, size_t name_size, const char *value)
{
    for (; *list != NULL; list++)
        if (strncmp(*list, name, name_size) == 0 && (*list)[name_size] == '=')
            return true;
    if (asprintf(list, "%.*s=%s", (int)name_size, name, value) >= 0)
        return true;
    *list = NULL;
    return false;
}

static bool set(struct sandbox *self, const char *name, const char *value)
{
    return add(self->environment, name, strlen(name), value);
}

static bool set_defaults(struct sandbox *self)
{
    char pool[16];
    uint32_t threads = sandbox__pool_threads(&self->limits);
    (void)snprintf(pool, sizeof(pool), "%u", threads);
    return set(self, "PATH", "/usr/local/bin:/usr/bin:/bin") && set(self, "LANG", "C.UTF-8") &&
           set(self, "USER", "lambda") && set(self, "LOGNAME", "lambda") && set(self, "ORT_DISABLE_TELEMETRY", "1") &&
           (threads == processors() ||
            (set(self, "OMP_NUM_THREADS", pool) && set(self, "OPENCV_FOR_THREADS_NUM", pool)));
}

/* The operator's OMP_NUM_THREADS wins. LLVM's OpenMP aborts if it may not set a thread's affinity. */
static bool set_threads(struct sandbox *self)
{
    char text[24];
    const char *chosen = getenv("OMP_NUM_THREADS");
    const long count = chosen != NULL ? strtol(chosen, NULL, 10) : 0;
    (void)snprintf(text, sizeof(text), "%ld",
                   count > 0 ? count : (long)MIN(self->cores, sandbox__pool_threads(&self->limits)));
    return set(self, SANDBOX_THREADS_VARIABLE, text) && set(self, "KMP_AFFINITY", "disabled");
}

/* The child reports a layout that cannot be read. */
static bool set_preload(struct sandbox *self, const char *file)
{
    struct bundle_layout layout;
    bool good = !bundle_layout_read(file, &layout) || layout.preload == NULL || set(self, "LD_PRELOAD", layout.preload);
    bundle_layout_free(&layout);
    return good;
}

bool sandbox__environment_create(struct sandbox *self, const char *inherited, const char *file)
{
    char limits[2 * sizeof(self->limits) + 1];
    size_t count = 0;
    while (environ[count] != NULL)
        count++;
    self->environment = (char **)calloc(count + OWN_MAX, sizeof(char *));
    hex_write((const uint8_t *)&self->limits, sizeof(self->limits), limits);
    bool good = self->environment != NULL && set(self, LIMITS_VARIABLE, limits);
    const char *home = self->scratch != NULL ? self->scratch : "/nonexistent";
    if (self->confined)
        good = good && set(self, "HOME", home) && set(self, "TMPDIR", home);
    if (self->resources != NULL)
        good = good && set(self, SANDBOX_RESOURCES_VARIABLE, self->resources);
    for (size_t i = 0; good && i < count; i++) {
        const char *value = strchr(environ[i], '=');
        if (value != NULL && (!self->confined || listed(always_inherited, environ[i]) || listed(inherited, environ[i])))
            good = add(self->environment, environ[i], (size_t)(value - environ[i]), value + 1);
    }
    return good && (!self->confined || (set_defaults(self) && set_threads(self) && set_preload(self, file)));
}

void sandbox__environment_free(struct sandbox *self)
{
    for (char **each = self->environment; each != NULL && *each != NULL; each++)
        free(*each);
    free((void *)self->environment);
}

bool sandbox__limits_take(struct lambda_limits *out)
{
    const char *text = getenv(LIMITS_VARIABLE);
    return text != NULL && strlen(text) == 2 * sizeof(*out) && hex_read(text, (uint8_t *)out, sizeof(*out)) &&
           unsetenv(LIMITS_VARIABLE) == 0;
}
