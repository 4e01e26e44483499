#include "cli/table/read/column_type.h"

#include <ctype.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#define DIGITS             "0123456789"
#define CODE_DIGITS_MIN    5
#define COUNTER_DRIFTS_MIN 8
#define LIST_GROUPS_MIN    5 /* of three digits each: as a number, that is at least 100 trillion */

static bool consists_of(const char *text, const char *characters)
{
    return text[strspn(text, characters)] == '\0';
}

static void count(struct cell_kind *kind, uint64_t line, const char *text)
{
    if (kind->count++ == 0)
        example_note(&kind->first, line, text);
}

static bool is_near(double a, double b)
{
    return MIN(a, b) >= 0.9 * MAX(a, b);
}

/* Readings drift from row to row, while postal codes and serial numbers repeat or jump. */
static void learn_whole(struct column *column, bool padded)
{
    const char *end;
    const double value = cell_leading_digits(column->cell, &end);
    double *previous = column->whole.previous;
    if (*end != '\0')
        return;
    column->whole.has_small |= padded && value < 1000;
    if (value != previous[padded] && previous[0] + previous[1] > 0) {
        const bool drifts = is_near(value, previous[0]) || is_near(value, previous[1]);
        column->whole.drifts += drifts;
        column->whole.jumps += !drifts;
    }
    previous[padded] = value;
}

static void learn_text(struct column *column, uint64_t line)
{
    char number[CELL_NUMBER_BYTES];
    const char *text = column->cell;
    if (cell_padded_number(text, number)) {
        count(&column->padded, line, text);
        learn_whole(column, true);
        column->padded_size_max = MAX(column->padded_size_max, strlen(text));
        column->has_quantities |= text[0] == '-';
        return;
    }
    if (cell_is_missing(text))
        return;
    column->texts++;
    if (!isxdigit((unsigned char)text[text[0] == '-']) || strpbrk(text, DIGITS) == NULL)
        return;
    if (consists_of(text + 1, DIGITS ",. ") && !isalpha((unsigned char)text[0]))
        count(&column->lists, line, text);
    else if (consists_of(text, DIGITS "abcdefABCDEF"))
        count(&column->codes, line, text);
}

/* The samples in a list resemble each other, and the digit groups of a number rarely do. */
static void learn_groups(struct column *column, uint64_t line)
{
    const char *first = column->cell + (column->cell[0] == '-'), *at;
    double least = cell_leading_digits(first, &at), most = least;
    const char separator = *at;
    const bool full_first = at - first == 3;
    unsigned groups = 1;
    if (at == first || separator == '\0' || strchr(",. ", separator) == NULL)
        return;
    bool has_zero = false;
    for (; *at == separator && strspn(at + 1, DIGITS) == 3; groups++) {
        has_zero |= at[1] == '0';
        const double group = cell_leading_digits(at + 1, &at);
        least = MIN(least, group);
        most = MAX(most, group);
    }
    if (groups < (*at == '\0' && separator != ' ' ? 3U : 2U)) /* decide_mark deals with 1,234 and 1.234 */
        return;
    const bool like_list = is_near(least, most) || (full_first && groups >= LIST_GROUPS_MIN);
    column->grouped.has_proof |= !like_list && (has_zero || *at == ',' || *at == '.');
    column->grouped.has_three_groups |= groups >= 3;
    column->grouped.like_lists += like_list;
    count(&column->grouped.cells, line, column->cell);
}

/* Most cells are like 12 or -3.5, and say nothing new about the decimal mark. */
static bool learn_plain(struct column *column)
{
    char mark = '\0';
    if (cell_plain_size(column->cell, &mark) == 0)
        return false;
    const struct example *same = mark == '.' ? &column->point : &column->comma;
    if (mark != '\0' && same->line == 0)
        return false;
    column->numbers++;
    column->separated += mark != '\0';
    if (mark == '\0')
        learn_whole(column, false);
    column->has_quantities |= column->cell[0] == '-';
    return true;
}

void column_type_learn(struct column *column, uint64_t line)
{
    char with_point[CELL_NUMBER_BYTES], with_comma[CELL_NUMBER_BYTES];
    const char *text = column->cell;
    if (text[0] == '-' && text[1] == '9' && strspn(text + 1, "9") >= 3 && consists_of(text + 1, "9.,0"))
        example_note(&column->sentinel, line, text);
    if (text[0] == '\0' || learn_plain(column))
        return;
    const bool point = cell_number(text, '.', with_point), comma = cell_number(text, ',', with_comma);
    if (!point && !comma) {
        learn_text(column, line);
        return;
    }
    column->numbers++;
    column->separated += strpbrk(text, ",. ") != NULL;
    learn_groups(column, line);
    column->has_quantities |= strpbrk(text, "-.,") != NULL;
    column->has_bare_exponent |= strpbrk(text, "eE") != NULL && consists_of(text, DIGITS "eE");
    if (point != comma)
        example_note(point ? &column->point : &column->comma, line, text);
    else if (strcmp(with_point, with_comma) != 0)
        example_note(&column->ambiguous, line, text);
}

/* --- Numbers or text --- */

static bool ask_for_type(const struct table *table, const struct column *column, const struct example *example)
{
    return table_complain(table, example->line,
                          "with cells such as \"%s\", the column \"%s\" can be numbers or text; give --number-column "
                          "'%s' or --text-column '%s'",
                          example->text, column->name, column->name, column->name);
}

static bool keep_as_text(const struct table *table, struct column *column, const struct example *example)
{
    (void)table_complain(table, example->line,
                         "warning: because of \"%s\", the whole column is text; --number-column '%s' reads its numbers",
                         example->text, column->name);
    column->is_text = true;
    column->point = column->comma = column->ambiguous = (struct example){0};
    return true;
}

/* 007 is a name beside 008, and 01067 beside 80331. 08 beside 09 is not, or its row would change once 10 arrives. */
static bool has_padded_names(const struct column *column)
{
    const bool drifts = column->whole.drifts > column->whole.jumps;
    if (column->has_quantities || column->padded_size_max == 2)
        return false;
    if (column->numbers == 0)
        return !drifts || column->whole.drifts < COUNTER_DRIFTS_MIN;
    return column->padded_size_max >= CODE_DIGITS_MIN && !drifts && !column->whole.has_small;
}

/* 08 is a number beside 12 or -5, and a name among words. 007 beside 120 can be either. */
static bool decide_padding(const struct table *table, struct column *column)
{
    const struct example *padded = &column->padded.first;
    const bool wordy = 4 * column->texts >= column->numbers + column->padded.count;
    const bool has_sign = padded->text[0] != '0' && (column->padded_size_max <= 6 || column->has_quantities);
    if (!has_sign && (wordy || has_padded_names(column))) {
        (void)table_complain(table, padded->line,
                             "warning: cells such as \"%s\" stay text; --number-column '%s' makes them numbers",
                             padded->text, column->name);
        return true;
    }
    column->reads_padded = has_sign || column->has_quantities || (column->padded_size_max == 2 && column->numbers > 0);
    return column->reads_padded || ask_for_type(table, column, padded);
}

/* 204,205,204 is a list, and 1,234,567 most likely a number. */
static bool decide_groups(const struct table *table, struct column *column)
{
    const struct cell_kind *cells = &column->grouped.cells;
    const bool like_lists = column->grouped.like_lists == cells->count;
    if (like_lists && column->grouped.has_three_groups)
        return 4 * cells->count >= column->numbers ? keep_as_text(table, column, &cells->first)
                                                   : ask_for_type(table, column, &cells->first);
    if (like_lists || column->grouped.has_three_groups)
        (void)table_complain(table, cells->first.line,
                             "warning: \"%s\" is read as one number; if it is a list, give --text-column '%s'",
                             cells->first.text, column->name);
    return true;
}

/* 4,5 is a list beside 1,2,3, and 12E3 is a code beside 12F3. A few garbled cells do not make a column text. */
static bool decide_type(const struct table *table, struct column *column)
{
    const struct cell_kind *lists = &column->lists;
    column->reads_padded = (column->roles & ROLE_NUMBER) != 0;
    if (column->reads_padded)
        return true;
    if (column->codes.count > 0 && column->has_bare_exponent && !column->has_quantities)
        return keep_as_text(table, column, &column->codes.first);
    if (lists->count > 0 && column->separated > 0) {
        const bool quoted = table->delimiter == ',' && strchr(lists->first.text, ',') != NULL;
        if (lists->count >= column->separated && 4 * lists->count >= column->numbers)
            return keep_as_text(table, column, &lists->first);
        if ((quoted && column->point.line == 0) || 4 * lists->count >= column->separated + 1)
            return ask_for_type(table, column, &lists->first);
    }
    if (column->grouped.cells.count > 0 && !column->grouped.has_proof && !decide_groups(table, column))
        return false;
    return column->is_text || column->padded.count == 0 || decide_padding(table, column);
}

/* --- The decimal mark --- */

/* Another column's mark can make the numbers a thousand times larger. Semicolons suggest decimal commas. */
static void borrow_mark(const struct table *table, struct column *column, char usual)
{
    const bool thousands = strchr(column->ambiguous.text, usual) == NULL;
    if (thousands && usual == '.' && table->delimiter == ';')
        return;
    column->decimal_mark = usual;
    if (thousands)
        (void)table_complain(
            table, column->ambiguous.line,
            "warning: \"%s\" in the column \"%s\" is read as thousands, because other columns have a decimal %s",
            column->ambiguous.text, column->name, usual == '.' ? "point" : "comma");
}

/* `usual`: the mark of the other columns; 0 if they show none, or both. */
static bool decide_mark(const struct table *table, struct column *column, char usual)
{
    const struct example *point = &column->point, *comma = &column->comma, *ambiguous = &column->ambiguous;
    if (point->line != 0 && comma->line != 0)
        return table_complain(table, comma->line,
                              "the column \"%s\" has \"%s\" here, but \"%s\" in line %" PRIu64
                              "; give --decimal point or comma, or --text-column",
                              column->name, comma->text, point->text, point->line);
    const bool plain = table->delimiter == ',' && strchr(ambiguous->text, '.') != NULL;
    if (comma->line != 0)
        column->decimal_mark = ',';
    else if (point->line != 0 || ambiguous->line == 0 || (plain && usual != ','))
        column->decimal_mark = '.';
    else if (!plain && usual != '\0')
        borrow_mark(table, column, usual);
    return column->decimal_mark != '\0' ||
           table_complain(
               table, ambiguous->line,
               "\"%s\" in the column \"%s\" is ambiguous: it has decimals or thousands; give --decimal point or comma",
               ambiguous->text, column->name);
}

static bool decide_marks(const struct table *table)
{
    bool points = false, commas = false, good = true;
    char usual = '\0';
    for (size_t i = 0; i < table->column_count; i++) {
        points |= strchr(table->columns[i]->point.text, '.') != NULL;
        commas |= strchr(table->columns[i]->comma.text, ',') != NULL;
    }
    if (points != commas)
        usual = points ? '.' : ',';
    for (size_t i = 0; i < table->column_count; i++) {
        struct column *column = table->columns[i];
        const bool decided = decide_mark(table, column, usual);
        good &= decided;
        /* Between commas, and beside decimal points, "1,2" is more often a list than a number. */
        if (decided && points && table->delimiter == ',' && column->comma.line != 0 &&
            (column->roles & ROLE_NUMBER) == 0)
            good = ask_for_type(table, column, &column->comma);
    }
    return good;
}

bool column_type_is_debatable(const struct table *table, const struct column *column)
{
    char number[CELL_NUMBER_BYTES];
    const char *cell = column->cell;
    if ((column->roles & ROLE_TEXT) != 0 || column->lists.count + column->codes.count + column->grouped.cells.count > 0)
        return cell_needs_guard(cell);
    if (column->padded.count > 0 && cell_padded_number(cell, number))
        return true;
    const bool plain = table->delimiter == ',' && column->decimal_mark == '.';
    return column->ambiguous.line != 0 && strpbrk(cell, plain ? "," : ",.") != NULL;
}

bool column_types_decide(const struct table *table, char mark)
{
    bool good = true, warned = false;
    for (size_t i = 0; i < table->column_count; i++) {
        struct column *column = table->columns[i];
        const struct example *sentinel = &column->sentinel;
        column->decimal_mark = mark;
        good &= decide_type(table, column);
        if (sentinel->line != 0 && !warned)
            (void)table_complain(table, sentinel->line,
                                 "warning: %s in the column \"%s\" counts as a reading; --missing=%s leaves it out",
                                 sentinel->text, column->name, sentinel->text);
        warned |= sentinel->line != 0;
    }
    return good && (mark != '\0' || decide_marks(table));
}
