/** Reads the documents of bucket settings strictly: a misspelt element would otherwise widen a rule unnoticed. */

import { malformed } from '../objects/elements.ts'
import type { XmlElement } from '../xml.ts'

/** The children of an element. Every method throws MalformedXML for a missing, repeated or invalid one. */
export class Fields<Name extends string> {
  readonly #parent: XmlElement

  constructor(parent: XmlElement, names: readonly Name[]) {
    const unknown = parent.children.find((child) => !names.some((name) => name === child.name))
    if (unknown !== undefined) throw malformed(`${parent.name} cannot contain ${unknown.name}`)
    if (parent.text.trim() !== '') throw malformed(`${parent.name} cannot contain text`)
    this.#parent = parent
  }

  all(name: Name): XmlElement[] {
    return this.#parent.children.filter((child) => child.name === name)
  }

  one(name: Name): XmlElement | undefined {
    const [first, second] = this.all(name)
    if (second !== undefined) throw malformed(`${this.#parent.name} has more than one ${name}`)
    return first
  }

  missing(name: Name): never {
    throw malformed(`${this.#parent.name} needs ${name}`)
  }

  texts(name: Name): string[] {
    return this.all(name).map(textOf)
  }

  /** Not trimmed, because spaces count in a prefix or tag. */
  text(name: Name): string | undefined {
    const child = this.one(name)
    return child === undefined ? undefined : textOf(child)
  }

  choice<Choice extends string>(name: Name, choices: readonly Choice[]): Choice | undefined {
    const text = this.text(name)?.trim()
    const choice = choices.find((one) => one === text)
    if (text !== undefined && choice === undefined) throw malformed(`${name} must be ${choices.join(' or ')}`)
    return choice
  }

  flag(name: Name): boolean | undefined {
    const text = this.text(name)?.trim().toLowerCase()
    if (text !== undefined && text !== 'true' && text !== 'false') throw malformed(`${name} must be true or false`)
    return text === undefined ? undefined : text === 'true'
  }

  integer(name: Name): number | undefined {
    const text = this.text(name)?.trim()
    if (text !== undefined && !/^-?\d{1,15}$/.test(text)) throw malformed(`${name} must be an integer`)
    return text === undefined ? undefined : Number(text)
  }
}

function textOf({ name, children, text }: XmlElement): string {
  if (children.length > 0) throw malformed(`${name} can contain only text`)
  return text
}

type Present<T> = { [Name in keyof T as undefined extends T[Name] ? never : Name]: T[Name] } & {
  [Name in keyof T as undefined extends T[Name] ? Name : never]?: Exclude<T[Name], undefined>
}

/** Leaves out the properties that are undefined. */
export function present<T extends object>(value: T): Present<T> {
  return Object.fromEntries(Object.entries(value).filter(([, one]) => one !== undefined)) as Present<T>
}
