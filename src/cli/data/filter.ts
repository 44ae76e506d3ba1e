/**
 * Glob patterns, and the `--include` and `--exclude` rules of recursive commands.
 *
 * Rules see names relative to the source or destination, so both sides of a sync exclude the same names.
 */

import type { Command } from 'commander'
import { StoreError } from '../../model/errors.ts'
import { quotePath } from './local/names.ts'

const globToken = /\\.|\*\*\/|\*+|\[[!^]?\]?[^\]]*\]|./gsu

function literal(char: string): string {
  return char.replace(/[\\^$.*+?()[\]{}|/]/, '\\$&')
}

function globSource(glob: string): string {
  let braces = 0
  return glob.replace(globToken, (token) => {
    if (token === '**/') return '(?:.*/)?'
    if (token === '*') return '[^/]*'
    if (token === '?') return '[^/]'
    if (token.startsWith('*')) return '.*'
    if (token.length > 1 && token.startsWith('\\')) return literal(token.slice(1))
    if (token.length > 2 && token.startsWith('[')) {
      return `(?!/)[${token
        .slice(1, -1)
        .replace(/^!/, '^')
        .replace(/[\\[\]]/g, '\\$&')}]`
    }
    if (token === '{') braces++
    if (braces === 0 || !'{,}'.includes(token)) return literal(token)
    if (token === '}') braces--
    return token === '{' ? '(?:' : token === ',' ? '|' : ')'
  })
}

/**
 * A glob without "/" matches at any depth; one with "/" matches from the top. With `coversBelow`, a glob that matches a
 * directory also matches everything in it. Throws USAGE.
 */
export function compileGlob(glob: string, option: string, coversBelow: boolean): RegExp {
  const body = glob.replace(/\/$/, '')
  const start = body.includes('/') ? '^' : '(?:^|/)'
  const end = glob.endsWith('/') ? '/' : coversBelow ? '(?:/|$)' : '$'
  const advice = 'write for example "*.jpg" or "cache/"'
  if (body === '') throw new StoreError('USAGE', `${option} ${quotePath(glob)} is not a pattern: ${advice}`)
  try {
    return new RegExp(start + globSource(body.replace(/^\.?\//, '')) + end, 'su')
  } catch (cause) {
    throw new StoreError('USAGE', `${option} ${quotePath(glob)} is not a pattern: ${advice}`, { cause })
  }
}

interface Rule {
  readonly includes: boolean
  readonly glob: string
}

export interface FilterFlags {
  /** In the order of the command line. */
  readonly rules?: readonly Rule[]
}

/** The last matching rule decides. A name that matches none is excluded if the first rule is an `--include`. */
export class Filter {
  readonly #rules: readonly { readonly includes: boolean; readonly pattern: RegExp }[]
  readonly #includesOthers: boolean
  readonly #prefix: string

  /** The rules see each name with `prefix` before it. Throws USAGE. */
  constructor({ rules = [] }: FilterFlags, prefix = '') {
    this.#prefix = prefix
    this.#includesOthers = rules[0]?.includes !== true
    // rsync's `--include X --exclude '*'` means "only X". Its last rule would otherwise exclude everything.
    const endsLikeRsync = !this.#includesOthers && rules.at(-1)?.includes === false && rules.at(-1)?.glob === '*'
    this.#rules = (endsLikeRsync ? rules.slice(0, -1) : rules).map(({ includes, glob }) => ({
      includes,
      pattern: compileGlob(glob, includes ? '--include' : '--exclude', true),
    }))
  }

  /** The name of a directory ends with "/". */
  selects(name: string): boolean {
    return this.#rules.findLast(({ pattern }) => pattern.test(this.#prefix + name))?.includes ?? this.#includesOthers
  }

  /** True if no name below `directory` (which ends with "/") can be selected, so that it need not be read. */
  excludesAllBelow(directory: string): boolean {
    const name = this.#prefix + directory
    return this.#rules.findLast(({ includes, pattern }) => includes || pattern.test(name))?.includes === false
  }
}

/** Adds `--include` and `--exclude`. They share one list, because their order matters. */
export function withFilter(command: Command): Command {
  const add = (includes: boolean) => (glob: string) => {
    const { rules = [] } = command.opts<FilterFlags>()
    command.setOptionValue('rules', [...rules, { includes, glob }])
    return glob
  }
  return command
    .option('--include <glob>', 'select matching names; repeatable, the last matching rule wins', add(true))
    .option('--exclude <glob>', 'skip matching names; repeatable', add(false))
}

/** Throws USAGE if rules were given to a command that handles single names: they would be ignored silently. */
export function refuseFilter({ rules }: FilterFlags): void {
  if (rules !== undefined) throw new StoreError('USAGE', '--include and --exclude need -r')
}
