/* The C library can find the shortest form only by trial. */
#include "gateway/text/number.h"

#include <charconv>
#include <cmath>

size_t number_format(double number, char out[NUMBER_TEXT_BYTES])
{
    const bool plain = number == 0 || (std::fabs(number) >= 1e-4 && std::fabs(number) < 1e15);
    const auto format = plain ? std::chars_format::fixed : std::chars_format::scientific;
    return static_cast<size_t>(std::to_chars(out, out + NUMBER_TEXT_BYTES, number, format).ptr - out);
}
