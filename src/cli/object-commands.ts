/**
 * The commands that scripts run once for each object, so their start time counts. They start without the code of the
 * other commands. This file has no imports, because the launcher loads it to choose a bundle.
 */

export function isObjectCommand(name: string): boolean {
  return 'put get cp mv ls cat find du stat rm revert mb rb sync'.split(' ').includes(name)
}
