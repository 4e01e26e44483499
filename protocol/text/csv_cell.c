#include "protocol/text/csv_cell.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#define DIGITS       "0123456789"
#define EXPONENT_MAX 308

static bool skip(const char **text, const char *word)
{
    const bool found = strncmp(*text, word, strlen(word)) == 0;
    *text += found ? strlen(word) : 0;
    return found;
}

static size_t copy_digits(const char **text, char **out)
{
    const char *start = *text;
    while (isdigit((unsigned char)**text))
        *(*out)++ = *(*text)++;
    return (size_t)(*text - start);
}

static bool skip_group_separator(const char **text, char mark)
{
    return **text != mark && **text != '\0' &&
           (skip(text, ",") || skip(text, ".") || skip(text, " ") || skip(text, "'") || skip(text, "\u00a0") ||
            skip(text, "\u202f") || skip(text, "\u2019"));
}

static bool copy_whole_part(const char **text, char mark, char **out)
{
    const char *start = *text;
    const size_t first = copy_digits(text, out);
    size_t groups = 0;
    if (first == 0) {
        *(*out)++ = '0';
        return start[0] == mark && isdigit((unsigned char)start[1]);
    }
    if (start[0] == '0') { /* 007 is a name, but 09.5 a padded number */
        const size_t zeros = MIN(strspn(start, "0"), first - 1);
        *out = mempcpy(*out - first, start + zeros, first - zeros);
        return first == 1 || (**text == mark && isdigit((unsigned char)(*text)[1]));
    }
    for (; first <= 3 && **text == start[first] && skip_group_separator(text, mark); groups++)
        if (copy_digits(text, out) != 3)
            return false;
    const bool ip_address = groups == 3 && start[first] == '.' && **text == '\0';
    return !ip_address;
}

static bool copy_exponent(const char **text, char **out, long digits_before)
{
    const char *start = *text;
    *(*out)++ = 'e';
    if (!skip(text, "+") && skip(text, "-"))
        *(*out)++ = '-';
    const size_t digits = copy_digits(text, out);
    return digits >= 1 && digits <= 3 && strtol(start, NULL, 10) + digits_before <= EXPONENT_MAX;
}

bool cell_number(const char *text, char mark, char out[CELL_NUMBER_BYTES])
{
    char *at = out;
    if (strlen(text) > CELL_NUMBER_BYTES - 2)
        return false;
    if (!skip(&text, "+") && (skip(&text, "-") || skip(&text, "\u2212")))
        *at++ = '-';
    if (!copy_whole_part(&text, mark, &at))
        return false;
    const long whole = at - out;
    if (*text == mark) {
        text++;
        *at++ = '.';
        (void)copy_digits(&text, &at);
        while (at[-1] == '0')
            at--;
        at -= at[-1] == '.';
    }
    if ((skip(&text, "e") || skip(&text, "E")) && !copy_exponent(&text, &at, whole))
        return false;
    *at = '\0';
    return *text == '\0';
}

bool cell_padded_number(const char *text, char out[CELL_NUMBER_BYTES])
{
    const bool negative = !skip(&text, "+") && (skip(&text, "-") || skip(&text, "\u2212"));
    const size_t digits = text[0] == '0' ? strspn(text, DIGITS) : 0;
    if (digits < 2 || digits > CELL_NUMBER_BYTES - 2 || text[digits] != '\0')
        return false;
    (void)stpcpy(stpcpy(out, negative ? "-" : ""), text + MIN(strspn(text, "0"), digits - 1));
    return true;
}

size_t cell_plain_size(const char *text, char *mark)
{
    const char *first = text + (text[0] == '-'), *at = first;
    while (*at >= '0' && *at <= '9')
        at++;
    if (at == first || (*first == '0' && at > first + 1))
        return 0;
    const char *end = at;
    *mark = *at;
    if (*at == '.' || *at == ',')
        for (at++; *at >= '0' && *at <= '9'; at++)
            end = *at != '0' ? at + 1 : end;
    return *at == '\0' && at - text <= CELL_NUMBER_BYTES - 2 ? (size_t)(end - text) : 0;
}

double cell_leading_digits(const char *text, const char **end)
{
    double value = 0;
    for (; *text >= '0' && *text <= '9'; text++)
        value = 10 * value + (*text - '0');
    *end = text;
    return value;
}

bool cell_is_one_of(const char *text, const char *const *words)
{
    while (*words != NULL && strcasecmp(text, *words) != 0)
        words++;
    return *words != NULL;
}

bool cell_is_missing(const char *text)
{
    static const char *const markers[] = {"NaN", "NA", "N/A", "#N/A", "#NV", "null", "None", "-", "--", "---", NULL};
    return strchr("Nn#-", text[0]) != NULL && cell_is_one_of(text, markers);
}

const char *cell_boolean(const char *text)
{
    if (strcasecmp(text, "true") == 0)
        return "true";
    return strcasecmp(text, "false") == 0 ? "false" : NULL;
}

/* The release of level 5 accepted different group separators in one number. */
static bool is_number_with_any_separators(const char *text, char mark, struct json_text json)
{
    char uniform[CELL_NUMBER_BYTES], number[CELL_NUMBER_BYTES], *at = uniform;
    if (strlen(text) >= sizeof(uniform))
        return false;
    while (*text != '\0')
        *at++ = skip_group_separator(&text, mark) ? ' ' : *text++;
    *at = '\0';
    return cell_number(uniform, mark, number) && json_text_equals(json, json_text_of(number));
}

bool cell_can_mean(const char *text, struct json_text json)
{
    char number[CELL_NUMBER_BYTES];
    const char *other = cell_padded_number(text, number) ? number : cell_boolean(text);
    if (other != NULL)
        return json_text_equals(json, json_text_of(other));
    return is_number_with_any_separators(text, '.', json) || is_number_with_any_separators(text, ',', json);
}

bool cell_needs_guard(const char *text)
{
    char number[CELL_NUMBER_BYTES];
    text += strspn(text, "' ");
    if (text[0] == '\0' || strchr("=+-@\t\r\n", text[0]) != NULL)
        return true;
    const bool numeric = strchr(DIGITS ".,($", text[0]) != NULL && text[strspn(text, DIGITS ".,:/-+eE%$() ")] == '\0';
    return numeric || cell_boolean(text) != NULL || cell_is_missing(text) || cell_number(text, '.', number) ||
           cell_number(text, ',', number);
}

const char *cell_unguarded(const char *text)
{
    return text + (text[0] == '\'' && cell_needs_guard(text + 1));
}
