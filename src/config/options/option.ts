/** One row of an option table. Flags, environment variables, --config keys, help and reference are generated from it. */

/** A `flag` has no value on the command line. In a variable or a file it is on or off, as a `switch` is everywhere. */
export type OptionType = 'text' | 'flag' | 'switch' | 'list' | 'count' | 'duration' | 'bytes'

export interface ConfigOption {
  /** Kebab-case: the flag without its dashes. */
  readonly name: string
  readonly type: OptionType
  /** The default, as a user would write it. Undefined if the option is required, or derived as `doc` says. */
  readonly fallback: string | undefined
  readonly required?: boolean
  /** In the base unit: count, milliseconds or bytes. */
  readonly min?: number
  readonly max?: number
  /** Placeholder of the value in the help. */
  readonly value: string
  readonly doc: string
  /** Used only by the leader. A witness accepts the option and ignores it. */
  readonly leader?: boolean
  /** Refused in a file and ignored as a variable, because it applies to one start. */
  readonly flagOnly?: boolean
  /** The text of a flag or variable is neither trimmed nor refused if it is empty. The command checks it. */
  readonly verbatim?: boolean
  /**
   * For a list. By default a repeated flag adds to the list. `words`: `--disk A B` works too. `optional`: the flag
   * alone gives an empty list. `last`: a repeated flag replaces the list.
   */
  readonly form?: 'words' | 'optional' | 'last'
}

export const secondMs = 1000
export const dayMs = 24 * 60 * 60 * secondMs
export const MiB = 1024 * 1024
export const TiB = MiB * MiB

export function duration(name: string, fallback: string, min: number, max: number, doc: string): ConfigOption {
  return { name, type: 'duration', fallback, min, max, value: 'TIME', doc }
}

export function count(name: string, fallback: string, min: number, max: number, doc: string): ConfigOption {
  return { name, type: 'count', fallback, min, max, value: 'N', doc }
}

export function text(name: string, value: string, doc: string, fallback?: string): ConfigOption {
  return { name, type: 'text', fallback, value, doc }
}

export function file(name: string, doc: string): ConfigOption {
  return text(name, 'FILE', doc)
}

export function list(name: string, value: string, doc: string): ConfigOption {
  return { name, type: 'list', fallback: undefined, value, doc }
}

export function flag(name: string, doc: string): ConfigOption {
  return { name, type: 'flag', fallback: 'off', value: 'on|off', doc }
}
