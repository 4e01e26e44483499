#include "cli/apply/slips.h"

#include <ctype.h>
#include <string.h>

#define DIGITS           "0123456789"
#define MINUS_SIGN       "\u2212"
#define EN_DASH          "\u2013"
#define PHONE_DIGITS_MIN 7

static bool consists_of(const char *text, const char *letters)
{
    return isdigit((unsigned char)*text) && text[strspn(text, letters)] == '\0';
}

/* As in 1_000, 1'000 and 1 000, also with a no-break space. */
static bool has_groups(const char *text)
{
    const size_t first = strspn(text, DIGITS), gap = strspn(text + first, "_' \u00a0\u202f\u2019");
    return first <= 3 && gap > 0 && strspn(text + first + gap, DIGITS) == 3 &&
           consists_of(text, DIGITS ".,_' \u00a0\u202f\u2019");
}

const char *slip_in_text(const char *text)
{
    const bool dash = strncmp(text, MINUS_SIGN, 3) == 0 || strncmp(text, EN_DASH, 3) == 0;
    const char *digits = text + (dash ? 3 : *text == '-' || *text == '+');
    if (dash && consists_of(digits, DIGITS ".,"))
        return "is a text, because its first character is not the minus sign -; replace that, or put it in quotes";
    if ((consists_of(digits, DIGITS ".,") && strchr(digits, ',') != NULL) || has_groups(digits))
        return "is a text; write a number as in 0.5 or 1200, or put the text in quotes";
    return NULL;
}

const char *slip_in_number(const char *text, const char *name, bool from_variable)
{
    const char *point = strchr(text, '.');
    const size_t decimals = point != NULL && consists_of(point + 1, DIGITS) ? strlen(point + 1) : 0;
    const bool ends_in_zero = decimals > 1 && point[decimals] == '0';
    const bool is_version = strcasestr(name, "version") != NULL || strcasestr(name, "release") != NULL;
    if (ends_in_zero && decimals == 3 && *text >= '1' && *text <= '9')
        return "has a decimal point; write thousands without a separator, and decimals without final zeros";
    if (ends_in_zero && (from_variable || is_version))
        return "is a number, and loses its final zero; if it is a text, put quotes around it or its ${NAME}";
    if ((*text == '+' && strspn(text + 1, DIGITS) >= PHONE_DIGITS_MIN) ||
        (from_variable && point == NULL && strpbrk(text, "+eEx") != NULL && strchr(text, '-') == NULL))
        return "is a number, and loses its spelling; if it is a text, put quotes around it or its ${NAME}";
    return NULL;
}

/* NULL: it is a collection, or has quotes. */
static const char *plain_text(const yaml_node_t *node)
{
    return node->type == YAML_SCALAR_NODE && node->data.scalar.style == YAML_PLAIN_SCALAR_STYLE
               ? (const char *)node->data.scalar.value
               : NULL;
}

bool slip_in_pair(yaml_document_t *document, const yaml_node_t *mapping, const yaml_node_pair_t *pair)
{
    const char *value = plain_text(yaml_document_get_node(document, pair->value));
    return mapping->data.mapping.style == YAML_FLOW_MAPPING_STYLE && pair > mapping->data.mapping.pairs.start &&
           value != NULL && *value == '\0';
}

/* [1,2,3] is an ordinary list, but [0,5, 1,5] and [1,000] are not. */
const yaml_node_t *slip_in_list(yaml_document_t *document, const yaml_node_t *list)
{
    const yaml_node_t *joined = NULL, *before = NULL;
    bool spaced = false;
    if (list->data.sequence.style != YAML_FLOW_SEQUENCE_STYLE)
        return NULL;
    for (const yaml_node_item_t *item = list->data.sequence.items.start; item < list->data.sequence.items.top; item++) {
        const yaml_node_t *node = yaml_document_get_node(document, *item);
        const char *text = plain_text(node), *left = before != NULL ? plain_text(before) : NULL;
        if (text != NULL && left != NULL && consists_of(text, DIGITS ".") &&
            consists_of(left + (*left == '-'), DIGITS ".") && node->start_mark.line == before->end_mark.line) {
            const bool tight = node->start_mark.index == before->end_mark.index + 1;
            if (tight && *text == '0' && isdigit((unsigned char)text[1]))
                return node;
            joined = joined == NULL && tight ? node : joined;
            spaced |= !tight;
        }
        before = node;
    }
    return spaced ? joined : NULL;
}

bool slip_is_invisible(const yaml_node_t *scalar)
{
    static const char *const spaces[] = {"\u00a0", "\u200b", "\u202f", "\u2060", "\ufeff"};
    const char *text = (const char *)scalar->data.scalar.value;
    const size_t length = scalar->data.scalar.style == YAML_PLAIN_SCALAR_STYLE ? scalar->data.scalar.length : 0;
    for (size_t i = 0; i < sizeof(spaces) / sizeof(spaces[0]); i++) {
        const size_t size = strlen(spaces[i]);
        if (length >= size &&
            (memcmp(text, spaces[i], size) == 0 || memcmp(text + length - size, spaces[i], size) == 0))
            return true;
    }
    return false;
}
