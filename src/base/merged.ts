/**
 * The same as `{ ...base, ...more }`, for code that runs for each request.
 *
 * In Node 20, a literal that starts with a spread gets a new hidden class for each property that it then adds. That
 * costs 2 us a property, and slows all code that reads the object. A literal that starts otherwise does not.
 */
export function merged<Base extends object, More extends object>(base: Base, more: More): Base & More {
  return { __proto__: Object.prototype, ...base, ...more }
}
