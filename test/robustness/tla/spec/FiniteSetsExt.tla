---------------------------- MODULE FiniteSetsExt ---------------------------
\* The subset of this TLA+ community module that etcd's specification uses.
LOCAL INSTANCE Integers

Max(numbers) == CHOOSE most \in numbers : \A other \in numbers : other <= most
Min(numbers) == CHOOSE least \in numbers : \A other \in numbers : least <= other
=============================================================================
