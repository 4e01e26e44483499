/* A service is a camera, an MQTT bridge or a backup of a site file, as a JSON object:
 *
 *   kind        "camera", "mqtt" or "backup"
 *   name        its name in the file
 *   input       its name in heartbeats
 *   options     a list of texts such as "--buffer=64M"
 *   operands    a list of the texts that follow the options
 *   password    optional; the command reads it through --password-file
 *   ends        true for a camera that plays a file once
 *   at          a backup's second of the day
 *   time_zone   optional; a backup's zone
 *
 * Two services are the same if their objects are equal. */
#ifndef CLI_SITE_SERVICE_H
#define CLI_SITE_SERVICE_H

#include "cli/common/cli.h"

/* A member that is a text; "" if it is absent. */
static inline const char *service_text(const json_t *service, const char *name)
{
    const char *text = json_string_value(json_object_get(service, name));
    return text != NULL ? text : "";
}

#endif
