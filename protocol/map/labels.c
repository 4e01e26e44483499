#include "protocol/map/labels.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>

#define ALPHANUMERIC "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
#define SPACES       " \t\r\n"
#define SHOWN_MAX    40u /* bytes of a bad item in a message */

struct word {
    const char *text;
    size_t size;
};

/* A label, or a requirement of a selector. */
struct item {
    struct word key, value; /* the value is empty where there is none */
    bool negated;
};

static struct word word_take(const char **at, const char *letters)
{
    *at += strspn(*at, SPACES);
    const struct word word = {*at, strspn(*at, letters)};
    *at += word.size;
    *at += strspn(*at, SPACES);
    return word;
}

static bool sign_take(const char **at, const char *sign)
{
    bool found = strncmp(*at, sign, strlen(sign)) == 0;
    *at += found ? strlen(sign) : 0;
    return found;
}

static bool word_good(struct word word)
{
    return word.size > 0 && word.size <= LABEL_WORD_BYTES_MAX;
}

static int word_compare(struct word a, struct word b)
{
    int order = memcmp(a.text, b.text, a.size < b.size ? a.size : b.size);
    return order != 0 ? order : (a.size > b.size) - (a.size < b.size);
}

/* Moves past one item and the comma after it. False: it is malformed. */
static bool item_take(const char **at, struct item *out)
{
    *at += strspn(*at, SPACES);
    *out = (struct item){.negated = sign_take(at, "!"), .value = {"", 0}};
    out->key = word_take(at, ALPHANUMERIC "._-/");
    bool differs = !out->negated && sign_take(at, "!=");
    bool compares = differs || (!out->negated && (sign_take(at, "==") || sign_take(at, "=")));
    out->negated |= differs;
    if (compares)
        out->value = word_take(at, ALPHANUMERIC "._-");
    return word_good(out->key) && (!compares || word_good(out->value)) && (**at == '\0' || sign_take(at, ","));
}

static bool is_blank(const char *text)
{
    return text[strspn(text, SPACES)] == '\0';
}

/* The message goes into JSON and to terminals, so it shows only printable ASCII. */
static bool refuse(const char *item, const char *forms, char error[LABEL_ERROR_BYTES])
{
    char shown[SHOWN_MAX + 1];
    size_t size = 0;
    item += strspn(item, SPACES);
    for (; size < SHOWN_MAX && item[size] != '\0' && item[size] != ','; size++)
        shown[size] = (char)(item[size] >= ' ' && item[size] <= '~' ? item[size] : '?');
    shown[size] = '\0';
    (void)snprintf(error, LABEL_ERROR_BYTES,
                   "\"%s\" is not %s; keys and values have 1 to %u of a-z A-Z 0-9 . _ - (keys also /)", shown, forms,
                   LABEL_WORD_BYTES_MAX);
    return false;
}

/* Returns where the key is in the labels, or where it belongs. `value` is empty if it is not there. */
static size_t label_find(const char *labels, struct word key, struct word *value)
{
    struct item label;
    const char *at = labels, *begin = labels;
    *value = (struct word){"", 0};
    for (; *at != '\0' && item_take(&at, &label); begin = at) {
        int order = word_compare(label.key, key);
        if (order == 0)
            *value = label.value;
        if (order >= 0)
            break;
    }
    return (size_t)(begin - labels);
}

static bool label_insert(char labels[LABELS_BYTES], const struct item *label, char error[LABEL_ERROR_BYTES])
{
    char joined[LABELS_BYTES];
    struct word known;
    size_t at = label_find(labels, label->key, &known);
    if (known.size > 0 && word_compare(known, label->value) == 0)
        return true;
    if (known.size > 0) {
        (void)snprintf(error, LABEL_ERROR_BYTES, "%.*s is given twice, with different values; a key has one value",
                       (int)label->key.size, label->key.text);
        return false;
    }
    bool last = labels[at] == '\0';
    int size = snprintf(joined, sizeof(joined), "%.*s%s%.*s=%.*s%s%s", (int)at, labels, last && at > 0 ? "," : "",
                        (int)label->key.size, label->key.text, (int)label->value.size, label->value.text,
                        last ? "" : ",", labels + at);
    if ((size_t)size >= sizeof(joined)) {
        (void)snprintf(error, LABEL_ERROR_BYTES, "a node's labels have at most %u bytes together", LABELS_BYTES - 1);
        return false;
    }
    memcpy(labels, joined, (size_t)size + 1);
    return true;
}

bool labels_add(char labels[LABELS_BYTES], const char *text, char error[LABEL_ERROR_BYTES])
{
    while (!is_blank(text)) {
        const char *begin = text;
        struct item label;
        if (!item_take(&text, &label) || label.negated || label.value.size == 0)
            return refuse(begin, "KEY=VALUE", error);
        if (!label_insert(labels, &label, error))
            return false;
    }
    return true;
}

void labels_get(const char *labels, const char *key, char out[LABEL_WORD_BYTES_MAX + 1])
{
    struct word value;
    (void)label_find(labels, (struct word){key, strlen(key)}, &value);
    memcpy(out, value.text, value.size);
    out[value.size] = '\0';
}

json_t *labels_json(const char *labels)
{
    json_t *object = json_object();
    struct item label;
    while (object != NULL && *labels != '\0' && item_take(&labels, &label)) {
        char key[LABEL_WORD_BYTES_MAX + 1];
        (void)snprintf(key, sizeof(key), "%.*s", (int)label.key.size, label.key.text);
        if (json_object_set_new(object, key, json_stringn(label.value.text, label.value.size)) != 0) {
            json_decref(object);
            return NULL;
        }
    }
    return object;
}

bool selector_parse(const char *text, char out[SELECTOR_BYTES], char error[LABEL_ERROR_BYTES])
{
    char canonical[SELECTOR_BYTES] = "";
    size_t size = 0;
    while (!is_blank(text)) {
        const char *begin = text;
        struct item item;
        if (!item_take(&text, &item))
            return refuse(begin, "KEY, !KEY, KEY=VALUE or KEY!=VALUE", error);
        const char *sign = item.value.size == 0 ? "" : item.negated ? "!=" : "=";
        size += (size_t)snprintf(canonical + size, sizeof(canonical) - size, "%s%s%.*s%s%.*s", size > 0 ? "," : "",
                                 item.negated && item.value.size == 0 ? "!" : "", (int)item.key.size, item.key.text,
                                 sign, (int)item.value.size, item.value.text);
        if (size >= sizeof(canonical)) {
            (void)snprintf(error, LABEL_ERROR_BYTES, "it is longer than the limit of %u bytes", SELECTOR_BYTES - 1);
            return false;
        }
    }
    memcpy(out, canonical, sizeof(canonical));
    return true;
}

bool selector_read(const json_t *value, char out[SELECTOR_BYTES], char error[LABEL_ERROR_BYTES])
{
    const char *text = json_string_value(value);
    if (text != NULL && strlen(text) == json_string_length(value))
        return selector_parse(text, out, error);
    (void)snprintf(error, LABEL_ERROR_BYTES, "it must be a string, such as \"gpu\" or \"disk=ssd,site=barn\"");
    return false;
}

bool selector_matches(const char *selector, const char *labels)
{
    struct item item;
    while (*selector != '\0') {
        struct word value;
        if (!item_take(&selector, &item))
            return false;
        (void)label_find(labels, item.key, &value);
        bool has = value.size > 0 && (item.value.size == 0 || word_compare(value, item.value) == 0);
        if (has == item.negated)
            return false;
    }
    return true;
}
