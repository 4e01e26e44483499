#include "protocol/lambda/options/lambda_name.h"

#include <string.h>

char *lambda_name_from_path(const char *path)
{
    const char *name = path;
    for (const char *at = path; *at != '\0'; at++)
        if (*at == '/' || *at == '\\') /* some HTTP clients send a Windows path as the file name */
            name = at + 1;
    const char *dot = strrchr(name, '.');
    if (dot != NULL && dot != name &&
        (strcmp(dot, ".so") == 0 || strcmp(dot, ".py") == 0 || strcmp(dot, ".c") == 0 || strcmp(dot, ".zip") == 0))
        return strndup(name, (size_t)(dot - name));
    return strdup(name);
}
