"""Expressions over the columns of statements.py. After `=>` stands DuckDB's spelling, where it has another."""


def forms(text):
    return [form.strip() for form in text.replace("\n", ";").split(";") if form.strip()]


FUNCTIONS = forms("""
    abs(n); abs(price); -n; ceil(x); floor(x); ceil(price); floor(price); round(x); round(x, 1); round(price, 1)
    trunc(x); signum(x) => sign(x); sqrt(abs(x)); cbrt(x); exp(x); ln(abs(x) + 1); log10(abs(x) + 1); log2(abs(x) + 1)
    log(abs(x) + 1); log(2, abs(x) + 1); power(x, 2); power(n, 2); pow(1.05, id); pi(); degrees(x); radians(x)
    sin(x); cos(x); tan(x); atan(x); atan2(x, 2); asin(x / 64); acos(x / 64); sinh(x); cosh(x); tanh(x); asinh(x)
    acosh(abs(x) + 1); atanh(x / 99); cot(x + 9); gcd(n, 4); lcm(n, 4); factorial(id) => factorial(id::INT); isnan(x)
    n % 3; n / 3 => n // 3; n / 4.0; x % 2; price * 3; price % 2; n & 6; n | 6; (n XOR 6) => xor(n, 6); id << 2; n >> 1
    coalesce(word, 'none'); nullif(n, 2); ifnull(n, 0); greatest(n, id); least(x, 1); greatest(word, 'b')
    CASE n WHEN 2 THEN 'two' WHEN 0 THEN NULL ELSE word END; n IS DISTINCT FROM id; n NOT IN (2, NULL)
    ascii(word); bit_length(word); octet_length(word) => strlen(word); length(word); char_length(word)
    chr(id + 64) => chr(id::INT + 64); concat(word, n, '!'); concat_ws('-', word, n); word || n; contains(word, 'a')
    starts_with(word, 't'); ends_with(word, 'a'); left(word, 2); left(word, -1); right(word, 2); right(word, -1)
    lower(word); upper(word); lpad(word, 4, '*'); rpad(word, 4, '*'); ltrim(word); rtrim(word); trim(word)
    btrim(word, 'a ') => trim(word, 'a '); repeat(word, 2); replace(word, 'a', 'o'); reverse(word)
    split_part(word, ',', 2); split_part(word, ',', -1); strpos(word, 'b'); instr(word, 'b'); position('b' IN word)
    substr(word, 2); substr(word, 2, 2); substr(word, 0, 2); substring(word FROM 2 FOR 1); translate(word, 'ab', 'x')
    levenshtein(replace(word, 'é北', ''), 'tee'); to_hex(id + 10) => lower(to_hex(id + 10))
    word LIKE 't_a'; word ILIKE 'T%'; word NOT LIKE '%b%'; word SIMILAR TO '[Tt]ea'
    word ~ 'e' => regexp_matches(word, 'e'); regexp_like(word, '^t', 'i') => regexp_matches(word, '^t', 'i')
    regexp_replace(word, '([ab])', '<\\1>'); regexp_replace(word, '[ab]', '', 'g')
    regexp_count(word, '[ab]') => len(regexp_extract_all(word, '[ab]'))
    extract(year FROM sent); extract(quarter FROM sent); extract(month FROM born); extract(week FROM sent)
    extract(day FROM sent); extract(dow FROM sent); extract(isodow FROM sent); extract(doy FROM born)
    extract(hour FROM sent); date_part('minute', sent); extract(second FROM sent); extract(epoch FROM sent)
    extract(day FROM due - sent); extract(hour FROM due - sent); extract(minute FROM due - sent)
    date_trunc('year', sent); date_trunc('week', sent); date_trunc('hour', sent); date_trunc('month', born)
    date_bin(INTERVAL '6 hours', sent) => time_bucket(INTERVAL '6 hours', sent); make_date(2024, id, 29)
    to_char(sent, '%d.%m.%Y %H:%M') => strftime(sent, '%d.%m.%Y %H:%M'); to_unixtime(sent) => epoch(sent)
    to_timestamp(n); from_unixtime(n) => to_timestamp(n); to_date('31.01.2024', '%d.%m.%Y') => DATE '2024-01-31'
    sent AT TIME ZONE 'Europe/Berlin'; current_date > born; born = sent; born - 1; due - sent
    [n, id]; [n, id][2]; array_length([n, id]); array_has([1, 2], id); array_append([n], id); array_prepend(id, [n])
    array_concat([n], [id]); array_reverse([n, id]); array_slice([1, 2, 3], 2, 3); array_to_string([word, 'z'], '+')
    array_position([5, 2], coalesce(id, 0)); array_sort([3, coalesce(id, 0)]); array_max([n, id]) => list_max([n, id])
    flatten([[n], [id]]); range(1, 4); generate_series(1, 4); string_to_array(nullif(word, ''), ',')
    {'a': n}['a']; json_get_int('{"a": [4, 5]}', '$.a[1]') => 5; json_get_string('{"a": "b"}', 'a') => 'b'
    json_get('{"a": [4]}', 'a') => '[4]'; json_extract('{"a": [4]}', '$.a[0]') => '4'; json_array_length('[4, 5]', '$')
    json_get_float('{"a": 0.5}', 'a') => 0.5; json_get_bool('{"a": true}', 'a') => true; json_exists('{"a": 1}', '$.b')
""")
CASTS = forms("""
    n::SMALLINT; n::DOUBLE; n::DECIMAL(10, 2); n::TEXT; n::BOOLEAN; x::TEXT; x::FLOAT; x::DECIMAL(10, 1); price::DOUBLE
    price::TEXT; price::DECIMAL(10, 1); x::BIGINT => trunc(x)::BIGINT; price::BIGINT => trunc(price)::BIGINT
    TRY_CAST(word AS BIGINT); TRY_CAST(n * 100 AS TINYINT); (n > 1)::INT; (n > 1)::TEXT; born::TEXT; born::TIMESTAMP
    sent::DATE; sent::TIME; sent::TEXT => strftime(sent, '%Y-%m-%dT%H:%M:%S'); '2024-02-29 10:00'::TIMESTAMP
    '2024-02-29 10:00:00+02:00'::TIMESTAMPTZ; ' 12'::INT; '1e3'::DOUBLE; '1.005'::DECIMAL(10, 2); 'yes'::BOOLEAN
    '1 day 2 hours'::INTERVAL
""")
AGGREGATES = forms("""
    count(*); count(n); count(DISTINCT word); sum(n); sum(DISTINCT n); sum(x); sum(price); avg(n); avg(x)
    round(avg(price), 2) => round(avg(price)::DECIMAL(20, 6), 2); min(word); max(born); min(due - sent)
    sum(due - sent) => to_seconds(sum(epoch(due - sent))); sum(n) FILTER (WHERE x > 0); median(x); median(n); stddev(x); stddev_pop(x); var_samp(x)
    var_pop(n); covar_samp(x, n); covar_pop(x, n); corr(row_id, row_id * row_id); regr_slope(x, row_id)
    regr_intercept(x, row_id); regr_count(x, n); bool_and(n > 0); bool_or(n > 50); bit_and(n); bit_or(n); bit_xor(n)
    string_agg(word, '|' ORDER BY row_id); array_agg(n ORDER BY row_id)
    first_value(n ORDER BY row_id) => first(n ORDER BY row_id); last_value(n ORDER BY row_id) => last(n ORDER BY row_id)
    percentile_cont(0.25) WITHIN GROUP (ORDER BY x)
""")
