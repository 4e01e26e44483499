#include "cli/site/launch.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/site/child.h"

json_t *launch_arguments(const json_t *service, const json_t *more)
{
    json_t *arguments = cli_must(json_pack("[s]", service_text(service, "kind")));
    const char *password = service_text(service, "password");
    json_array_extend(arguments, json_object_get(service, "options"));
    for (size_t i = 0; i < json_array_size(more); i++)
        json_array_append(arguments, json_array_get(more, i));
    if (*password != '\0')
        json_array_append_new(arguments, cli_must(json_sprintf("--password-file=/proc/self/fd/%d",
                                                               child_memory_file(password, strlen(password)))));
    json_array_append_new(arguments, cli_must(json_string("--")));
    json_array_extend(arguments, json_object_get(service, "operands"));
    return arguments;
}

void launch_service(const char *program, const json_t *service, const json_t *more)
{
    const char *kind = service_text(service, "kind"), *name = service_text(service, "name");
    const char *arguments = cli_must(json_dumps(launch_arguments(service, more), 0));
    char number[CLI_NUMBER_BYTES];
    (void)snprintf(number, sizeof(number), "%d", child_memory_file(arguments, strlen(arguments)));
    if (setenv(CLI_ARGUMENTS_VARIABLE, number, 1) != 0)
        cli_must(NULL);
    if (strcmp(kind, "backup") == 0)
        execl(program, program, kind, name, NULL);
    else
        execl(program, program, "bridge", kind, name, NULL);
    cli_complain(NULL, "cannot start %s: %s", program, strerror(errno));
    _exit(CLI_ERROR);
}
