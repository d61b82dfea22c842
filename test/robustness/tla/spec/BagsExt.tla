------------------------------- MODULE BagsExt ------------------------------
\* The subset of this TLA+ community module that etcd's specification uses.
LOCAL INSTANCE Naturals
LOCAL INSTANCE TLC

\* A bag is a function from elements to their multiplicities.
BagAdd(bag, element) ==
  IF element \in DOMAIN bag THEN [bag EXCEPT ![element] = @ + 1] ELSE bag @@ (element :> 1)

\* Applies next(accumulator, element) once per occurrence, in unspecified order.
FoldBag(next(_, _), start, bag) ==
  LET RECURSIVE Over(_, _), Again(_, _, _)
      Again(element, times, result) ==
        IF times = 0 THEN result ELSE Again(element, times - 1, next(result, element))
      Over(elements, result) ==
        IF elements = {} THEN result
        ELSE LET element == CHOOSE one \in elements : TRUE
             IN Over(elements \ {element}, Again(element, bag[element], result))
  IN Over(DOMAIN bag, start)
=============================================================================
