/* Values that are valid YAML, but were probably meant otherwise. They get a warning, and are read as YAML says. */
#ifndef CLI_APPLY_SLIPS_H
#define CLI_APPLY_SLIPS_H

#include <stdbool.h>
#include <yaml.h>

/* These two take a value without quotes. They return NULL, or the rest of a sentence that begins with the value. */
const char *slip_in_text(const char *text);
/* `name` is that of its member. */
const char *slip_in_number(const char *text, const char *name, bool from_variable);

/* In braces, has a comma split a value, so that its rest became a name without a value? */
bool slip_in_pair(yaml_document_t *document, const yaml_node_t *mapping, const yaml_node_pair_t *pair);
/* In brackets, the first item that seems to be the part of a number after its comma. NULL: there is none. */
const yaml_node_t *slip_in_list(yaml_document_t *document, const yaml_node_t *list);
/* Does a scalar without quotes begin or end with an invisible character, as text copied from a web page may? */
bool slip_is_invisible(const yaml_node_t *scalar);

#endif
