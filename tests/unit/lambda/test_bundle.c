#include <criterion/criterion.h>

#include "core/lambda/bundle/bundle__.h"

Test(bundle, a_wheel_fits_by_its_tags)
{
    static const struct bundle__platform node = {.python = 11, .glibc = 36, .machine = "x86_64"};
    static const struct {
        const char *name;
        bool fits;
    } wheels[] = {
        {"six-1.16.0-py2.py3-none-any.whl", true},
        {"a-1-2-py38-none-linux_x86_64.whl", true},
        {"numpy-2.1.3-cp311-cp311-manylinux_2_17_x86_64.manylinux2014_x86_64.whl", true},
        {"a-1-cp37-abi3-manylinux1_x86_64.whl", true},
        {"a-1-cp311-none-manylinux_2_39_x86_64.manylinux_2_36_x86_64.whl", true},
        {"a-1-py2-none-any.whl", false},
        {"a-1-py312-none-any.whl", false},
        {"a-1-cp312-abi3-any.whl", false},
        {"a-1-cp310-cp310-linux_x86_64.whl", false},
        {"a-1-cp311-cp311t-linux_x86_64.whl", false},
        {"a-1-pp311-pypy311_pp73-linux_x86_64.whl", false},
        {"a-1-cp311-cp311-manylinux_2_39_x86_64.whl", false},
        {"a-1-cp311-cp311-manylinux2014_aarch64.whl", false},
        {"a-1-cp311-cp311-musllinux_1_2_x86_64.whl", false},
        {"a-1-cp311-cp311-macosx_10_9_x86_64.whl", false},
        {"a-1-py3-none-any.zip", false},
        {"none-any.whl", false},
        {"", false},
    };
    for (size_t i = 0; i < sizeof(wheels) / sizeof(wheels[0]); i++)
        cr_expect_eq(bundle__wheel_fits(&node, wheels[i].name), wheels[i].fits, "%s", wheels[i].name);
}
