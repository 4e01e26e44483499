# The newest Python whose headers are installed. Once loaded it stays: interpreters can't be taken out of a process again.
python := $(notdir $(lastword $(sort $(wildcard /usr/include/python3.*))))
LDLIBS := -l$(python) -Wl,-z,nodelete
$(out)/python/adapter/%.o: CFLAGS += -isystem /usr/include/$(python) -DPYTHON_LIBRARY='"lib$(python).so.1.0"'
$(out)/protocol/lambda/files/bundle.c.o: CFLAGS += -isystem /usr/include/$(python)
$(out)/python/adapter/package.c.o: $(wildcard python/sluice/*.py python/sluice/arrow/*.py python/sluice/signals/*.py python/sluice/video/*.py)
