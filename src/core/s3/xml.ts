/** XML as the operations see it: a tree to read, and functions that write escaped text. */

/** A parsed element. Names have no namespace prefix. */
export interface XmlElement {
  readonly name: string
  readonly attributes: Readonly<Record<string, string>>
  readonly children: readonly XmlElement[]
  /** Its own text, not trimmed. */
  readonly text: string
}

/** Markup that is already escaped. Only this file makes it, so a user's text cannot become markup. */
export interface Xml {
  readonly markup: string
}

/** Undefined leaves the element out. */
export type XmlContent = string | number | boolean | Xml | readonly (Xml | undefined)[] | undefined

const entities: Readonly<Record<string, string>> = { '&': '&amp;', '<': '&lt;', '>': '&gt;', '"': '&quot;' }

const plainText = /^[\w./:-]*$/

function escaped(text: string): string {
  if (plainText.test(text)) return text
  return text.replaceAll(/[&<>"]|[^\t\n -\uffff]/g, (one) => entities[one] ?? `&#x${one.charCodeAt(0).toString(16)};`)
}

function markupOf(content: NonNullable<XmlContent>): string {
  if (typeof content !== 'object') return typeof content === 'string' ? escaped(content) : String(content)
  return 'markup' in content ? content.markup : content.map((child) => child?.markup ?? '').join('')
}

/** `text` between quotation marks. Faster than escaping the marks, which shows in a listing's ETags. */
export function inQuotes(text: string): Xml {
  return { markup: `&quot;${escaped(text)}&quot;` }
}

export function element(name: string, content: XmlContent, attributes?: Readonly<Record<string, string>>): Xml {
  if (content === undefined) return { markup: '' }
  let head = name
  for (const key in attributes) head += ` ${key}="${escaped(attributes[key] ?? '')}"`
  return { markup: `<${head}>${markupOf(content)}</${name}>` }
}

/** Replaces the characters that XML 1.0 forbids, which would make the whole answer unreadable. */
export function readableElement(name: string, text: string | undefined): Xml {
  return element(name, text?.replaceAll(/[^\t\n\r -\ufffd]/g, '\ufffd'))
}

/** The root element of an answer. */
export function root(name: string, content: NonNullable<XmlContent>): Xml {
  return element(name, content, { xmlns: 'http://s3.amazonaws.com/doc/2006-03-01/' })
}
