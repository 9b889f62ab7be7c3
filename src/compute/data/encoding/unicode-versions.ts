// Python's tokenizers has older Unicode tables than JavaScript, whose own differ between peers. The lists are the code points at which
// tokenizers 0.23 and Unicode 17 disagree; test/reference/tokenizers.test.ts compares every assigned one.

/** @param ranges hexadecimal code points, such as `88f 1acf-1add` */
const classOf = (ranges: string): RegExp => new RegExp(`([${ranges.replaceAll(/\s*(\w+)/g, '\\u{$1}')}])`, 'gu')

/** The characters that Python's tokenizers takes for unassigned, because its regular expressions know Unicode 16. */
const UNASSIGNED = classOf(`
  88f c5c cdc 1acf-1add 1ae0-1aeb 20c1 2b96 a7ce-a7cf a7d2 a7d4 a7f1 fbc3-fbd2 fd90-fd91 fdc8-fdce 10940-10959
  10ec5-10ec7 10ed0-10ed8 10efa-10efb 11b60-11b67 11db0-11ddb 11de0-11de9 16ea0-16eb8 16ebb-16ed3 16ff2-16ff6
  187f8-187ff 18d09-18d1e 18d80-18df2 1ccfa-1ccfc 1ceba-1ced0 1cee0-1cef0 1e6c0-1e6de 1e6e0-1e6f5 1e6fe-1e6ff 1f6d8
  1f777-1f77a 1f8d0-1f8d8 1fa54-1fa57 1fa8a 1fa8e 1fac8 1facd 1faea 1faef 1fbfa 2b73a-2b73f 2cea2-2cead 323b0-33479`)

/** The characters that the normalizers of Python's tokenizers neither decompose nor reorder. */
const NOT_NORMALIZED = classOf(`
  7fd 897-89f 8ca-8d3 9fe c3c d3b-d3c eba 1715 1abf-1add 1ae0-1aeb 1df6-1dfa 32ff a7f1-a7f4 a82c ab69 105c9 105e4
  10781-10785 10787-107b0 107b2-107ba 10d24-10d27 10d69-10d6d 10eab-10eac 10efa-10efb 10efd-10eff 10f46-10f50
  10f82-10f85 11070 1133b 11383 11385 1138e 11391 113c5 113c7-113c8 113ce-113d0 1145e 11839-1183a 11938 1193d-1193e
  11943 119e0 11a34 11a47 11a99 11d42 11d44-11d45 11d97 11f41-11f42 16121-16128 1612f 16d68-16d6a 16ff0-16ff1
  1ccd6-1ccf9 1e030-1e06d 1e08f 1e130-1e136 1e2ae 1e2ec-1e2ef 1e4ec-1e4ef 1e5ee-1e5ef 1e6e3 1e6e6 1e6ee-1e6ef 1e6f5
  1f16c 1fbf0-1fbf9`)

/** The text to match patterns against: newer characters become noncharacters of the same length, which are in no class. */
export const asUnicode16 = (text: string): string =>
  text.replace(UNASSIGNED, character => (character.length === 1 ? '\uffff' : '\u{1ffff}'))

export const normalizeUnicode = (text: string, form: string): string =>
  text
    .split(NOT_NORMALIZED)
    .map((part, i) => (i % 2 === 0 ? part.normalize(form) : part))
    .join('')
