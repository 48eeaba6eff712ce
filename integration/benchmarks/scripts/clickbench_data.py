"""Generates the page views of a web analytics service, in the order of site and day.

A few sites have most of the views, and a few pages most of a site's. A user's views come in runs. Most
views have no search phrase, advertisement or phone model. Titles and phrases are not ASCII.
"""

from itertools import product

SITES = 6500
# Values that the data has at every size, for the queries that look up one.
USER_ID = 4_611_686_018_427_387_904
URL_HASH = 3_000_000_000_000_000_001
REFERRER_HASH = 5_000_000_000_000_000_003


def _words(syllables: str) -> list[str]:
    first = syllables.split()
    return ["".join(parts) for parts in product(first, first, [*first[:6], "", "", ""])]


SETUP = f"""
SET VARIABLE latin = {_words("ka ro min te sul va den pi lor ne bu go")};
SET VARIABLE cyrillic = {_words("ка ро мин те сул ва ден пи лор не бу го")};
CREATE MACRO word(seed, salt) AS getvariable('latin')[1 + pick(seed, salt, 1296)];
CREATE MACRO term(seed, salt) AS getvariable('cyrillic')[1 + pick(seed, salt, 1296)];
CREATE MACRO terms(seed, salt) AS term(seed, salt) || ' ' || term(seed, salt + 1);
CREATE MACRO sometimes(seed, salt, share, text) AS if(uniform(seed, salt) < share, text, '');
CREATE MACRO address(host, page) AS concat(
  if(pick(host, 1, 5) = 0, 'https://', 'http://'), sometimes(host, 2, 0.3, 'www.'),
  word(host, 3), word(host, 4), '.example/', word(page % 50 + host, 5), '/', word(page, 6), '-',
  word(page, 7), '/', pick(page, 8, 10000000),
  sometimes(page, 9, 0.5, '?session=' || hex(bits(page, 10)) || '&sort=' || word(page, 11)),
  sometimes(page, 12, 0.1, repeat('&filter=%D0%BA%D0%B0' || word(page, 13), 1 + skewed(page, 14, 20, 3))),
  sometimes(page, 15, 0.001, if(pick(page, 16, 4) = 0, '&from=www.portal.example', '&from=portal')));
"""


def tables(rows: int) -> dict[str, str]:
    """`place` grows with the row's number. Its whole part is the site, and its fraction gives the day."""
    seeds = f"""
        SELECT i, pow({SITES}, i / {rows}) AS place, floor(place)::BIGINT AS site,
          {rows} * ln(1 + 1 / site) / ln({SITES}) AS site_rows,
          skewed(i // 3, 17, {rows // 3}, 2) AS person,
          skewed(i, 18, site_rows / 4 + 1, 5) AS page_rank, site * {rows} + page_rank AS page,
          site * {rows} + page_rank // 2 AS heading,
          skewed(i, 19, {rows // 4}, 6) AS origin,
          uniform(i, 20) < 0.13 AS is_search, skewed(i, 21, {rows // 6}, 4) AS search,
          uniform(person, 22) < 0.06 AS is_phone
        FROM range({rows}) t(i)"""
    return {
        "page_views": f"""
            SELECT bits(i, 23) AS view_id, site::INT AS site_id,
              DATE '2024-03-01' + floor((place - site) * 31)::INT AS view_date,
              view_date + to_seconds(pick(i // 3, 24, 86000) + pick(i, 25, 400)) AS view_time,
              if(person = 20, {USER_ID}, bits(person, 26)) AS user_id,
              (pick(person // 2, 27, 4294967296) - 2147483648 | 4)::INT AS ip,
              skewed(person // 2, 28, 9000, 6)::INT AS region_id,
              [1366, 1920, 1280, 1024, 1440, 1600, 1680, 360][1 + skewed(person, 29, 8, 2)]::SMALLINT
                AS screen_width,
              (screen_width - skewed(person, 30, 300, 4))::SMALLINT AS window_width,
              (950 - skewed(person, 31, 500, 2))::SMALLINT AS window_height,
              if(is_phone, 1 + skewed(person, 32, 40, 4), 0)::SMALLINT AS phone_vendor,
              if(is_phone, word(skewed(person, 32, 160, 8), 33), '') AS phone_model,
              if(uniform(i, 34) < 0.006, 1 + skewed(i, 35, 18, 3), 0)::SMALLINT AS ad_network,
              if(is_search, 1 + skewed(i, 36, 90, 12), 0)::SMALLINT AS search_engine,
              if(is_search, concat(terms(search, 37), sometimes(search, 39, 0.7, ' ' || terms(search, 40)),
                sometimes(search, 42, 0.3, ' ' || terms(search, 43))), '') AS phrase,
              sometimes(i, 45, 0.999, address(site, page)) AS url,
              if(page_rank = 0, {URL_HASH}, bits(page, 46)) AS url_hash,
              sometimes(heading, 47, 0.85, concat(terms(heading, 48), ' ', terms(heading, 50),
                sometimes(heading, 52, 0.5, ' ' || terms(heading, 53) || ' ' || pick(heading, 55, 10000)),
                sometimes(heading, 56, 0.003, ' Portal'), ' — ', terms(site, 57))) AS title,
              sometimes(i, 59, 0.8, address(skewed(origin, 60, {rows // 50}, 8), origin)) AS referrer,
              if(referrer = '', {REFERRER_HASH}, bits(origin, 61)) AS referrer_hash,
              (skewed(i, 62, 10, 3) - 1)::SMALLINT AS channel,
              (pick(i, 63, 100) < 7)::SMALLINT AS is_reload, (pick(i, 0, 100) < 7)::SMALLINT AS is_link,
              (pick(i, 1, 100) < 1)::SMALLINT AS is_download, (pick(i, 2, 100) < 9)::SMALLINT AS is_excluded
            FROM ({seeds})"""
    }
