/**
 * Returns its argument. Use it to assign a function literal to a property in code that runs for each request.
 *
 * V8 takes `a.b = () => {}` for the definition of a method, and allocates the closure in the old generation. Everything
 * that it references then stays until the next full collection.
 */
export function shortLived<Closure>(closure: Closure): Closure {
  return closure
}
