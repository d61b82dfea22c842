------------------------------- MODULE IOUtils ------------------------------
\* A stub: the Json module supplies the traces, so nothing is read from the environment.
IOEnv == [nothing |-> ""]
atoi(digits) == 0
=============================================================================
