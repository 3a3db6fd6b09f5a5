// What `FT.CREATE` defines. A definition is plain data, which is stored and sent as JSON.
// In search, a string has one character per byte unless its comment says otherwise.

/** The keys that an index covers, and its schema. */
export interface IndexDefinition {
  readonly on: "HASH" | "JSON";
  /** There is at least one. An empty prefix matches every key. */
  readonly prefixes: readonly string[];
  /** Null selects the default list. */
  readonly stopWords: readonly string[] | null;
  /** The factor of every document's score. */
  readonly score: number;
  /** The language of the stems, in lower case. It is absent for English. */
  readonly language?: string;
  /** `PLAINTEXT`: words ignore accents, and a backslash in a document separates words. */
  readonly isPlainText?: true;
  /** `SKIPINVALID`: a value that cannot be indexed counts as missing, and hides nothing else. */
  readonly skipsInvalid?: true;
  readonly fields: readonly Field[];
}

interface FieldBase {
  /** The name of a hash field, or a JSONPath. */
  readonly path: string;
  /** The name in queries, which is the path unless `AS` gives another. */
  readonly name: string;
  readonly isSortable: boolean;
  /** `UNF`: sorting does not ignore case. */
  readonly isUnnormalized: boolean;
  /** False for `NOINDEX`, in which case no query matches the field. */
  readonly isIndexed: boolean;
  readonly indexesMissing: boolean;
}

/** A field whose words are indexed with their positions. */
export interface TextField extends FieldBase {
  readonly type: "TEXT";
  readonly weight: number;
  readonly isStemmed: boolean;
  readonly indexesEmpty: boolean;
  /** It has no effect, because suffix queries scan the terms. `FT.INFO` shows it. */
  readonly hasSuffixTrie: boolean;
}

/** A field whose values are compared as a whole. */
export interface TagField extends FieldBase {
  readonly type: "TAG";
  /** One character, or empty if values are not divided. */
  readonly separator: string;
  readonly isCaseSensitive: boolean;
  readonly indexesEmpty: boolean;
  readonly hasSuffixTrie: boolean;
}

/** A field that is searched by range. */
export interface NumericField extends FieldBase {
  readonly type: "NUMERIC";
}

/** A longitude and a latitude, which are searched by radius. */
export interface GeoField extends FieldBase {
  readonly type: "GEO";
}

export type VectorType = "FLOAT32" | "FLOAT64" | "FLOAT16" | "BFLOAT16" | "INT8" | "UINT8";

/** A field that is searched by distance. */
export interface VectorField extends FieldBase {
  readonly type: "VECTOR";
  readonly vectorType: VectorType;
  readonly dimensions: number;
  readonly metric: "COSINE" | "IP" | "L2";
  /** `HNSW` selects sketches. Of the tuning, which `FT.INFO` shows, only `EF_RUNTIME` matters. */
  readonly algorithm: "FLAT" | "HNSW";
  readonly tuning: Readonly<Record<string, number>>;
}

export type Field = TextField | TagField | NumericField | GeoField | VectorField;
