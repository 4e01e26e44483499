# The newest Python whose headers are installed. Once loaded it stays: interpreters can't be taken out of a process again.
python := $(notdir $(lastword $(sort $(wildcard /usr/include/python3.*))))
LDLIBS := -l$(python) -Wl,-z,nodelete
$(out)/lambdas/python/%.o: CFLAGS += -isystem /usr/include/$(python) -DPYTHON_LIBRARY='"lib$(python).so.1.0"'
$(out)/lambdas/python/python.c.o: $(wildcard lambdas/python/*.py)
$(out)/protocol/bundle.c.o: CFLAGS += -isystem /usr/include/$(python)
$(out)/lambdas/python/package.c.o: $(wildcard python/sluice/*.py)
