/* Finding a parameter in the row of an operation. */
#include <string.h>

#include "gateway/service/operations.h"

const struct parameter *operation_parameter(const struct operation *self, const char *name)
{
    for (const struct parameter *parameter = self->parameters; parameter != NULL && parameter->name != NULL;
         parameter++)
        if (strcmp(parameter->name, name) == 0)
            return parameter;
    return NULL;
}
