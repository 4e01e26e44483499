#ifndef CLI_DOCTOR_COMMAND_H
#define CLI_DOCTOR_COMMAND_H

int cli_doctor(int argc, char **argv);

#endif
