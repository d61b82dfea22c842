module etclite.test/robustness/crash/fail-call

go 1.27.0
